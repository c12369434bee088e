package browsertest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

const (
	// serviceVariable makes the test binary run a service with the Config that it holds as JSON.
	serviceVariable = "OARLOCK_BROWSERTEST_SERVICE"
	goodRelease     = "v1"
	brokenRelease   = "v2"
	mayRestart      = "One node may be restarted now."
	// proofTime is how long the good release must run before it counts as working.
	proofTime = 12 * time.Second
	// cacheTime is how long a node may reuse what it has learned before a fault.
	cacheTime = 2 * time.Second
)

// Three processes go through a broken rollout, a lost node, a frozen node, a lost quorum and a replacement.
// At each step, every running node's verdict and advice must be what the test knows to be true. The steps
// depend on their order.
func TestDashboard_Night(t *testing.T) {
	n := &night{browser: newBrowser(t), test: t}
	for i := range n.services {
		n.start(i, t.TempDir(), goodRelease)
	}
	n.open(n.services[0].URL + "/#token=" + token) // The cookie applies to all ports.
	n.await("the browser is signed in", "document.querySelector('[action=sign-out]')")
	n.wantHealthy()
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"BrokenRollout", n.rollOut},
		{"LostNode", n.loseNode},
		{"FrozenNode", n.freezeNode},
		{"LostQuorum", n.loseQuorum},
		{"Replacement", n.replaceNode},
	} {
		passed := t.Run(step.name, func(t *testing.T) {
			n.t = t
			step.run()
		})
		if !passed {
			return
		}
	}
}

type night struct {
	*browser
	test     *testing.T // outlasts the steps
	services [3]*service
}

func (n *night) rollOut() {
	<-time.After(proofTime)
	n.stop(2)
	n.start(2, n.services[2].dir, brokenRelease)
	const advice = "node app-2 is not ready: Own has not worked on this node yet"
	n.want(truth{advice: advice, unready: "app-2"})
	n.screenshot("night-broken-release")
	n.want(truth{verdict: node.VerdictDegraded, advice: advice, unready: "app-2"}) // Now the node is unfit too.
	n.stop(2)
	n.start(2, n.services[2].dir, goodRelease)
	n.wantHealthy()
}

func (n *night) loseNode() {
	n.kill(1)
	n.want(truth{verdict: node.VerdictDegraded, advice: "node app-1", step: "start"})
	n.screenshot("night-node-down")
	n.open(n.services[0].URL + "/ui/nodes")
	n.awaitText("Start app-1 again with its directory")
	if text := run(n.browser, chromedp.Evaluate[string]("document.body.innerText")); strings.Contains(text, "Remove") {
		n.t.Errorf("got the page %s, want no offer to remove the node", text)
	}
	n.press(".repair summary")
	n.awaitText("A removed node can never rejoin with its directory")
	n.screenshot("night-cost-of-removal")
	n.start(1, n.services[1].dir, goodRelease)
	n.wantHealthy()
}

func (n *night) freezeNode() {
	frozen := n.services[0]
	n.open(frozen.URL + "/ui/overview")
	n.await("the page knows the other dashboards", "document.querySelectorAll('#silence a').length == 2")
	check(frozen.cmd.Process.Signal(syscall.SIGSTOP))
	frozen.isRunning = false
	n.awaitText("This page comes from node app-0")
	n.screenshot("night-frozen")
	n.press("#offline a")
	n.awaitText("Served by app-1")
	n.want(truth{verdict: node.VerdictDegraded, advice: "node app-0", step: "start"})
	check(frozen.cmd.Process.Signal(syscall.SIGCONT))
	frozen.isRunning = true
	n.wantHealthy()
}

func (n *night) loseQuorum() {
	n.kill(0)
	n.kill(2)
	n.want(truth{verdict: node.VerdictUnavailable, advice: "the cluster is unavailable"})
	n.awaitText("Nodes app-0 and app-2 are down.")
	n.screenshot("night-no-quorum")
	n.open(n.services[1].URL + "/ui/nodes")
	n.await("no node can be removed", "document.querySelector('#outage') && !document.querySelector('a[href^=remove]')")
	n.start(0, n.services[0].dir, goodRelease)
	n.want(truth{verdict: node.VerdictDegraded, advice: "node app-2", step: "start"})
}

// replaceNode does what the page advises, but removes the old node first. The other order is too brief for a
// browser, because the cluster then goes on by itself.
func (n *night) replaceNode() {
	n.open(n.services[1].URL + "/ui/nodes")
	n.press(".repair summary")
	n.press(".repair a[href^=remove]")
	n.awaitText("Remove node?")
	n.press("#confirm")
	n.await("the page lists the nodes", "document.querySelector('#nodes')")
	n.want(truth{verdict: node.VerdictDegraded, advice: "node app-2", step: "add"})
	n.screenshot("night-add")
	n.start(2, n.test.TempDir(), goodRelease)
	n.await("the copy is under way", "document.querySelector('[data-step=copy]')")
	n.screenshot("night-copy")
	n.want(truth{verdict: node.VerdictHealthy, advice: mayRestart, forbidden: []string{"add a node", "Start a new node"}})
	for _, s := range n.services {
		n.open(s.URL + "/ui/nodes")
		n.await("three nodes are listed, and all are up", "document.querySelectorAll('#nodes tbody tr').length == 3 && document.querySelectorAll('#nodes .healthy').length == 3")
	}
	n.screenshot("night-replaced")
}

// A truth is what every running node must come to say.
type truth struct {
	verdict   node.Verdict // empty means any
	advice    string       // a part of the advice on a restart
	step      string       // of a repair
	unready   string       // the names of the nodes that are marked
	forbidden []string     // texts that must not appear meanwhile
}

// A sight is what an overview says.
type sight struct {
	Verdict                     node.Verdict
	Advice, Step, Unready, Text string
}

const readOverview = `({
	Verdict: document.querySelector('#health h1')?.textContent ?? '',
	Advice: document.querySelector('#restart')?.textContent ?? '',
	Step: document.querySelector('.repair')?.dataset.step ?? '',
	Unready: [...document.querySelectorAll('[data-node]')].filter(n => n.innerText.includes('not ready')).map(n => n.dataset.node).join(),
	Text: document.body.innerText,
})`

func (w truth) matches(s sight) bool {
	hasVerdict := w.verdict == "" || s.Verdict == w.verdict
	hasMarks := s.Step == w.step && s.Unready == w.unready
	return hasVerdict && hasMarks && strings.Contains(s.Advice, w.advice)
}

func (n *night) wantHealthy() {
	n.t.Helper()
	n.want(truth{verdict: node.VerdictHealthy, advice: mayRestart})
}

// want waits until the overview and the API of every running node say the truth in one round. A node may need
// time to name a fault, but it must never allow a restart meanwhile.
func (n *night) want(w truth) {
	n.t.Helper()
	for began := time.Now(); ; {
		var wrong []string
		for i, s := range n.services {
			if !s.isRunning {
				continue
			}
			mustRefuse := w.advice != mayRestart && time.Since(began) > cacheTime
			n.open(s.URL + "/ui/overview")
			page := run(n.browser, chromedp.Evaluate[sight](readOverview))
			command := s.advise(n.t.Context())
			if mustRefuse && strings.Contains(page.Advice+command, "may be restarted") {
				n.t.Fatalf("app-%d: got %q in the page and %q from the API, want %q", i, page.Advice, command, w.advice)
			}
			if slices.ContainsFunc(w.forbidden, func(text string) bool { return strings.Contains(page.Text, text) }) {
				n.t.Fatalf("app-%d: got the page %s, want none of %q", i, page.Text, w.forbidden)
			}
			if !w.matches(page) || command != page.Advice {
				wrong = append(wrong, fmt.Sprintf("app-%d: %q from the API, and the page %+v", i, command, page))
			}
		}
		if len(wrong) == 0 {
			return
		}
		if time.Since(began) > patience {
			n.t.Fatalf("got %s, want %+v", strings.Join(wrong, "\n"), w)
		}
		<-time.After(500 * time.Millisecond)
	}
}

// A service is a process with a node, some work and a dashboard.
type service struct {
	Addr, URL string // reported by the process
	cmd       *exec.Cmd
	stdin     io.Closer
	dir       string
	isRunning bool
}

// advise returns the sentence of oarlock status, which follows the rule of oarlock wait.
func (s *service) advise(ctx context.Context) string {
	client := &admin.Client{URL: s.URL, Token: token}
	status, err := client.Status(ctx)
	if err != nil {
		return err.Error()
	}
	return status.AdviseOnRestart(ctx, client.Readiness, client.Plan).Text
}

func (n *night) start(i int, dir, release string) {
	c := node.Config{Name: fmt.Sprint("app-", i), Dir: dir, Release: release, Bind: "127.0.0.1:0", ClusterName: "billing", Shards: 6}
	if n.services[i] == nil {
		c.Bootstrap = len(n.services)
	}
	for _, s := range n.services {
		if s != nil && s.isRunning {
			c.Join = append(c.Join, s.Addr)
		}
	}
	s := &service{cmd: exec.CommandContext(n.test.Context(), must(os.Executable())), dir: dir, isRunning: true}
	config := must(json.Marshal(c)) //nolint:staticcheck // TLS cannot be marshaled, but it is nil
	s.cmd.Env = append(os.Environ(), serviceVariable+"="+string(config))
	s.cmd.Stderr = os.Stderr
	s.stdin = must(s.cmd.StdinPipe())
	stdout := must(s.cmd.StdoutPipe())
	check(s.cmd.Start())
	n.test.Cleanup(func() { s.cmd.Wait() })
	check(json.NewDecoder(stdout).Decode(s))
	n.services[i] = s
}

func (n *night) stop(i int) {
	s := n.services[i]
	s.isRunning = false
	check(s.stdin.Close())
	check(s.cmd.Wait())
}

func (n *night) kill(i int) {
	s := n.services[i]
	s.isRunning = false
	check(s.cmd.Process.Kill())
	s.cmd.Wait()
}

// runService runs until its standard input ends. Nothing probes it.
func runService(config string) {
	ctx := context.Background()
	c := node.Config{}
	check(json.Unmarshal([]byte(config), &c))
	c.Logger = hclog.NewNullLogger()
	n := must(node.Open(ctx, c))
	go n.Own(ctx, nil, func(ctx context.Context, _ node.Ownership) error { // stops with the node
		if c.Release == brokenRelease {
			return errors.New("wrong password")
		}
		<-ctx.Done()
		return nil
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	url := "http://" + listener.Addr().String()
	go http.Serve(listener, admin.Handler(n, &admin.Options{ // stops with the process
		Authorize: admin.BearerTokens(map[string]admin.Access{token: {User: "oncall", Permissions: admin.AllPermissions()}}),
		Audit:     slog.New(slog.DiscardHandler),
		URL:       url,
	}))
	check(json.NewEncoder(os.Stdout).Encode(service{Addr: n.Addr(), URL: url}))
	io.Copy(io.Discard, os.Stdin)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	check(n.Shutdown(ctx))
}
