package admin_test

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/scenario/harness"
	"github.com/oarlock/oarlock/node/nodetest"
)

// routePermissions repeats the documented permission of each route, independently of the code.
func routePermissions() map[string]admin.Permission {
	return byPermission(map[admin.Permission]string{
		admin.PermStatus: "GET status,GET members,GET shards,GET plan,GET events,GET startup,GET readiness",
		admin.PermRead: "GET locks,GET lock-summary,GET jobs,GET schedules,GET services,GET pools,GET partitions,GET records,GET find-records,GET record,GET watch,GET election,GET held-jobs," +
			"GET schedule-runs,GET unhealthy-instances,GET entity-kinds,GET entity,GET entity-messages,GET task-sets,GET tasks,GET why,GET loops,GET loop,GET loop-history,GET loop-keys,GET loop-key-result",
		admin.PermBackup: "POST backup,POST confirm-backup",
		admin.PermWrite:  "PUT record,DELETE record",
		admin.PermOperate: "POST force-release,POST request-revoke,POST forget-job,POST drain,POST undrain,POST remove,POST set-replicas," +
			"POST pause-schedule,POST resume-schedule,POST trigger-schedule,POST delete-schedule," +
			"POST plan-recovery,POST recover,POST finish-upgrade,POST verify," +
			"PUT task,DELETE task,POST pause-task,POST resume-task,POST restart-task," +
			"POST pause-loop,POST resume-loop,POST trigger-loop,POST skip-loop-rounds,POST finish-loop-rounds,POST delete-loop," +
			"POST retry-loop-key,POST redo-loop-keys,POST drop-loop-debts,POST drop-all-loop-debts," +
			"POST complete-job,POST complete-schedule,POST resume-jobs,POST discard-message,POST discard-messages",
	})
}

// screenPermissions does the same for the pages and actions of the dashboard.
func screenPermissions() map[string]admin.Permission {
	return byPermission(map[admin.Permission]string{
		admin.PermStatus: "overview,nodes,shards,timeline",
		admin.PermRead:   "locks,jobs,pools,cron,services,keys,record,locate,why,schedule,entities,entity,entity-keys,tasks,task-set,task,loops,loop,loop-keys",
		admin.PermWrite:  "put-record,delete-record",
		admin.PermOperate: "force-release,request-revoke,forget-job,discard-message,discard-messages,drain,undrain,remove," +
			"put-task,delete-task,pause-task,resume-task,restart-task," +
			"pause-loop,resume-loop,trigger-loop,skip-loop-rounds,finish-loop-rounds,delete-loop,retry-loop-key,redo-loop-keys,drop-loop-debts," +
			"pause-schedule,resume-schedule,trigger-schedule,delete-schedule,complete-job,complete-schedule,resume-jobs,finish-upgrade",
		admin.PermBackup: "backup",
	})
}

func byPermission(lists map[admin.Permission]string) map[string]admin.Permission {
	all := map[string]admin.Permission{}
	for p, list := range lists {
		for name := range strings.SplitSeq(list, ",") {
			all[name] = p
		}
	}
	return all
}

// Every route, page and action admits exactly the senders that have its permission.
func TestHandler_Permissions(t *testing.T) {
	requests := map[string]admin.Permission{}
	for route, p := range routePermissions() {
		requests[strings.Replace(route, " ", " v1/", 1)] = p
	}
	for screen, p := range screenPermissions() {
		requests["GET ui/"+screen] = p
		if p != admin.PermStatus && p != admin.PermRead {
			requests["POST ui/"+screen] = p
		}
	}
	for _, names := range [][2][]string{
		{slices.Collect(maps.Keys(routePermissions())), admin.Routes()},
		{slices.Collect(maps.Keys(screenPermissions())), admin.Screens()},
	} {
		if diff := cmp.Diff(slices.Sorted(slices.Values(names[0])), slices.Sorted(slices.Values(names[1]))); diff != "" {
			t.Fatalf("the test does not cover what the handler serves (-tested +served):\n%s", diff)
		}
	}

	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		guarded, open := serve(t, c.Node(0), tokens()), serve(t, c.Node(0), nil)
		for request, needed := range requests {
			try := func(s *site, token string, allowed bool, refusal int) {
				got := s.request(token, request, "").status
				// Most requests lack their parameters, which is noticed only after the permission.
				if admitted := got < 401; allowed && !admitted || !allowed && got != refusal {
					t.Errorf("%s with the token %q: got status %d, want allowed = %v", request, token, got, allowed)
				}
			}
			for _, p := range admin.AllPermissions() {
				try(guarded, tokenFor(p), p == needed, http.StatusForbidden)
				try(guarded, tokenWithout(p), p != needed, http.StatusForbidden)
			}
			try(guarded, "", false, http.StatusUnauthorized)
			try(guarded, rootToken+"x", false, http.StatusUnauthorized)
			try(open, rootToken, needed == admin.PermStatus, http.StatusForbidden)
		}
	})
}

// A refused change does nothing, and every change leaves one audit line without the value.
func TestHandler_GuardsChanges(t *testing.T) {
	harness.Run(t, 1, nil, func(t *testing.T, c *nodetest.Cluster) {
		s := serve(t, c.Node(0), tokens())
		const put = "PUT v1/record?key=private-key"
		for _, refused := range []struct {
			token, request, body string
			header               []string
			status               int
		}{
			{tokenFor(admin.PermRead), put, "secret", nil, 403},
			{rootToken, put, "secret", []string{"Sec-Fetch-Site", "cross-site"}, 403},
			{rootToken, put, "secret", []string{"Origin", "https://other.test"}, 403},
			{rootToken, "POST ui/put-record?key=private-key", "value=secret", []string{"Sec-Fetch-Site", "same-site"}, 403},
			{tokenFor(admin.PermWrite), "PUT v1/record?key=oarlock/cron/billing/state", "secret", nil, 403},
			{rootToken, put, strings.Repeat("x", 512<<10+1), nil, 413},
			{rootToken, put + strings.Repeat("x", 20<<10), "secret", nil, 413},
			{rootToken, put + "&if_revison=7", "secret", nil, 400},
			{rootToken, put + "&if_revision=", "secret", nil, 400},
			{rootToken, put + "&key=other", "secret", nil, 400},
			{rootToken, put + "&shard=0", "secret", nil, 400},
			{rootToken, put + "&shard=2", "secret", nil, 400},
			{rootToken, put + "&shard=1&shard_key=k", "secret", nil, 400},
			{rootToken, put + "&ttl=soon", "secret", nil, 400},
			{rootToken, put + "&if_revision=7", "secret", nil, 409},
		} {
			before := s.audit.Count("level=WARN")
			if r := s.request(refused.token, refused.request, refused.body, refused.header...); r.status != refused.status {
				t.Errorf("%.60s with %q: got %d %s, want %d", refused.request, refused.header, r.status, r.body, refused.status)
			}
			if got := s.audit.Count("level=WARN") - before; got != 1 {
				t.Errorf("%.60s: got %d audit lines, want 1", refused.request, got)
			}
		}
		if got := must(s.Records(t.Context(), admin.Query{})).Items; len(got) != 0 {
			t.Errorf("refused requests wrote %v", got)
		}

		if r := s.request(rootToken, put, "secret", "Origin", "https://ops.test", "Sec-Fetch-Site", "cross-site"); r.status != 200 {
			t.Errorf("from a trusted origin: got %d %s, want 200", r.status, r.body)
		}
		s.audit.Want(t, `action=put user=root remote=192.0.2.1:1024 query="key=private-key" bytes=6 outcome=ok`)
		if s.audit.Count("secret") > 0 || s.audit.Count(rootToken) > 0 {
			t.Error("the audit log has a value or a token")
		}
		for _, request := range []string{"GET v1/events", "GET ui/timeline", "GET ui/overview"} {
			s.want(request, "", 200, "root ran put key=private-key")
			if r := s.request(tokenFor(admin.PermStatus), request, ""); strings.Contains(r.body, "private-key") {
				t.Errorf("%s shows a key to a sender that may see only status", request)
			}
		}
		s.want("GET v1/force-release", "", 405, "use POST")
		s.want("GET v1/nothing", "", 404, "no_route")

		s.Token = tokenFor(admin.PermStatus)
		_, err := s.Get(t.Context(), admin.Where{}, "private-key")
		harness.WantErr(t, "get without the permission", err, admin.ErrForbidden)
		s.Token = ""
		_, err = s.Status(t.Context())
		harness.WantErr(t, "status without a token", err, admin.ErrUnauthenticated)
		s.URL = "app.test"
		_, err = s.Status(t.Context())
		harness.WantErr(t, "a URL without a scheme", err, node.ErrInvalid)
	})
}

// BearerTokens refuses what would leave a cluster open, such as a token from an unset variable.
func TestBearerTokens_BadTokens(t *testing.T) {
	for token, access := range map[string]admin.Access{
		"":                       {Permissions: admin.AllPermissions()},
		"short":                  {User: "a"},
		"long-enough\ntwo-lines": {User: "a"},
		rootToken:                {User: "a", Permissions: []admin.Permission{"opreate"}},
	} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("token %q with %v: got no panic", token, access)
				}
			}()
			admin.BearerTokens(map[string]admin.Access{token: access})
		}()
	}
}
