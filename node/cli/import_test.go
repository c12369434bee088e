package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/cluster/topology"
)

// A completed job in the wrong shard runs again. Where the old shards cannot expose a wrong key,
// import neither guesses a key nor accepts a pattern in silence.
func TestImport_Patterns(t *testing.T) {
	s := answering(t, map[string]any{"complete-job": struct{}{}})
	s.Start()
	const right, unchecked = "^invoice/([^/]+)/", "cannot be verified"
	for _, tc := range []struct {
		name     string
		shards   int
		patterns []string
		code     int
		want     string
	}{
		{"no pattern", 1, nil, ExitError, "no --pattern matches invoice/c0/may"},
		{"misspelled pattern", 1, []string{"^invoce/([^/]+)/", "(.*)"}, ExitError, "matches no name"},
		{"hidden pattern", 1, []string{"(.*)", right}, ExitError, "matches no name"},
		{"wrong group", 16, []string{"^invoice/[^/]+/(.*)"}, ExitError, "another shard"},
		{"one old shard", 1, []string{right}, ExitOK, unchecked},
		{"many old shards", 16, []string{right}, ExitOK, "invoice/c0/may  c0"},
	} {
		x := export{Version: exportVersion, Shards: tc.shards}
		for i := range 8 {
			key := fmt.Sprint("c", i)
			x.Jobs = append(x.Jobs, admin.Job{Shard: topology.ShardOf(key, tc.shards), Name: admin.Text("invoice/" + key + "/may")})
		}
		args := []string{"import", filepath.Join(t.TempDir(), "data.json"), "--yes"}
		b, _ := json.Marshal(x)
		os.WriteFile(args[1], b, 0o600)
		for _, p := range tc.patterns {
			args = append(args, "--pattern", p)
		}
		out, code := execute(t, s.URL, args...)
		if code != tc.code || !strings.Contains(out, tc.want) || tc.want != unchecked && strings.Contains(out, unchecked) {
			t.Errorf("%s: got exit code %d, want %d and %q in:\n%s", tc.name, code, tc.code, tc.want, out)
		}
	}
}

// An import mentions shard columns before it writes, if some of their numbers no longer exist.
func TestImport_FewerShards(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data.json")
	os.WriteFile(path, []byte(`{"oarlock_export":1,"shards":16}`), 0o600)
	for shards, want := range map[int]bool{4: true, 15: true, 16: false, 32: false} {
		s := answering(t, map[string]any{"status": admin.Status{Shards: shards}})
		s.Start()
		out, code := execute(t, s.URL, "import", path, "--yes")
		advice := fmt.Sprintf("falls from 16 to %d. If your database has a shard column", shards)
		if code != ExitOK || strings.Contains(out, advice) != want {
			t.Errorf("%d shards: got exit code %d, want 0 and the advice: %v, in:\n%s", shards, code, want, out)
		}
	}
}

// Other tools rewrite the dates of an export, and people type them in several ways.
func TestDates(t *testing.T) {
	s := answering(t, map[string]any{"complete-job": struct{}{}})
	s.Start()
	path := filepath.Join(t.TempDir(), "data.json")
	for date, hasZone := range map[string]bool{
		"2030-01-31 02:00:00Z": true, "2030-01-31t02:00:00.0z": true, "2030-01-31 03:00:00+01": true, " 2030-01-31T03:00+01:00 ": true,
		"2030-01-31 03:00:00 +0100": true, "2030-01-31 02:00:00 UTC": true, "2030-01-31 03:00:00 +0100 CET": true,
		"2030-01-31 02:00:00": false, "2030-01-31 02:00:00 CST": false, "01/02/2030": false, "": false,
	} {
		os.WriteFile(path, fmt.Appendf(nil, `{"oarlock_export":1,"shards":1,"jobs":[{"shard":1,"name":"j","completed":%q}]}`, date), 0o600)
		if out, code := execute(t, s.URL, "import", path, "--yes", "--pattern", "(.*)"); code != ExitOK || !strings.Contains(out, "Imported 1;") {
			t.Errorf("import with %q: got %d: %s", date, code, out)
		}
		if got, err := parseTime(date); (err == nil) != hasZone || hasZone && !got.Equal(time.Date(2030, 1, 31, 2, 0, 0, 0, time.UTC)) {
			t.Errorf("parseTime(%q): got %v, %v", date, got, err)
		}
	}
}

// An import never stores less than the file meant without saying so.
func TestImport_MissingFields(t *testing.T) {
	s := answering(t, map[string]any{"complete-job": struct{}{}, "record": admin.Written{}})
	s.Start()
	path := filepath.Join(t.TempDir(), "data.json")
	for _, tc := range []struct {
		list, fields string
		wantCode     int
		want         string
	}{
		{"records", `"key":"k"`, ExitError, `record "k" has no "value"`},
		{"records", `"key":"k","vaule":"v"`, ExitError, `record "k" has no "value"`},
		{"records", `"key":"k","value":null`, ExitError, `record "k" has no "value"`},
		{"records", `"key":"k","value":""`, ExitOK, "Imported 1;"},
		{"records", `"key":"k","value":"v","ttl_secs":5`, ExitOK, "ttl_secs"},
		{"jobs", `"name":"j","rezult":"v","result_size":1`, ExitError, `job "j" has no "result"`},
		{"jobs", `"name":"j","keep":5`, ExitOK, "misspelled"},
	} {
		os.WriteFile(path, fmt.Appendf(nil, `{"oarlock_export":1,"shards":1,%q:[{"shard":1,%s}]}`, tc.list, tc.fields), 0o600)
		if out, code := execute(t, s.URL, "import", path, "--yes", "--pattern", "(.*)"); code != tc.wantCode || !strings.Contains(out, tc.want) {
			t.Errorf("%s: got exit code %d, want %d and %q in:\n%s", tc.fields, code, tc.wantCode, tc.want, out)
		}
	}
}

// A changingRecord is a listing whose only record changes after some reads.
type changingRecord struct {
	key       admin.Text
	readsLeft int
}

func (c *changingRecord) MarshalJSON() ([]byte, error) {
	record := admin.Record{Shard: 1, Key: c.key, Mod: 1}
	if c.readsLeft <= 0 {
		record.Mod = 2
	}
	c.readsLeft--
	return json.Marshal(admin.Page[admin.Record]{Items: []admin.Record{record}})
}

// An export fails if an entity changes before or after its record is read. Other records may change.
func TestExport_ChangingEntities(t *testing.T) {
	const state, refusal = "oarlock/entity/carts/s/a", `entity "a" of kind "carts" changed`
	for record, want := range map[changingRecord]string{
		{state, 1}: refusal, {state, 2}: refusal, {state, 3}: "Exported 1 record",
		{"oarlock/entity/carts/o/000000/id/a", 1}: "Exported 1 record", {"x/s/a", 1}: "Exported 1 record",
	} {
		s := answering(t, map[string]any{"status": admin.Status{Shards: 1}, "jobs": struct{}{}, "records": new(record)})
		s.Start()
		if out, _ := execute(t, s.URL, "export", "-"); !strings.Contains(out, want) {
			t.Errorf("%v: got %s, want %q", record, out, want)
		}
	}
}
