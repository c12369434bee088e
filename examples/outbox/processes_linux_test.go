//go:build integration

package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oarlock/oarlock/examples/internal/procs"
)

const childVariable = "OUTBOX_TEST_CHILD"

// The test binary is also the service, which saves a build.
func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == meterChild {
		runMeter()
		return
	}
	if os.Getenv(childVariable) == accountsChild {
		runAccounts()
		return
	}
	if os.Getenv(childVariable) != "" {
		main()
		return
	}
	os.Setenv(childVariable, "1")
	os.Setenv("OTEL_BSP_SCHEDULE_DELAY", "100")
	m.Run()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await waits until ok returns true, for as long as all the given processes run.
func await(t testing.TB, what string, ok func() bool, needed ...*process) {
	t.Helper()
	deadline := time.After(90 * time.Second)
	for tick := time.Tick(50 * time.Millisecond); !ok(); {
		for _, p := range needed {
			select {
			case <-p.Gone():
				t.Fatalf("a process ended during the wait for %s: %v\n%s", what, p.exit, p.LastWords())
			default:
			}
		}
		select {
		case <-tick:
		case <-deadline:
			t.Fatalf("waited too long for %s", what)
		}
	}
}

// send returns the body of a response with status 200, and otherwise an error.
func send(method, url, body string) (string, error) {
	r, err := http.NewRequest(method, "http://"+url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Close = true // A kept connection may belong to a process that was killed.
	res, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s %s: %s: %s", method, url, res.Status, answer)
	}
	return string(answer), err
}

func (p *process) awaitAnswer(t *testing.T, url, want string) {
	t.Helper()
	await(t, url, func() bool {
		got, err := send(http.MethodGet, url, "")
		return err == nil && strings.Contains(got, want)
	}, p)
}

// freeAddress uses a random loopback host, on which no other test takes the port during a restart.
func freeAddress(t *testing.T) string {
	l, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+rand.N(250), rand.N(250), 1+rand.N(250)))
	must(t, err)
	defer l.Close()
	return l.Addr().String()
}

type process struct {
	*procs.Process
	logFile string
	exit    error // set once the process is gone
}

// startProcess passes the spans that the process prints to hear.
func startProcess(t testing.TB, name string, hear func(span), binary string, args ...string) *process {
	p := &process{logFile: filepath.Join(t.TempDir(), "log")}
	var err error
	p.Process, err = procs.Start(name, p.logFile, binary, args, hear, func(err error) { p.exit = err })
	must(t, err)
	t.Cleanup(func() {
		p.End(0)
		if t.Failed() {
			t.Logf("log of %s:\n%s", name, p.log())
		}
	})
	return p
}

func (p *process) log() string {
	log, _ := os.ReadFile(p.logFile)
	return string(log)
}

func (p *process) stop(signal os.Signal) error {
	err := p.Signal(signal)
	p.End(time.Minute)
	return errors.Join(err, p.exit)
}

// A database is a PostgreSQL server that belongs to one test.
type database struct {
	t        testing.TB
	dir, dsn string
	pool     *pgxpool.Pool
	server   *process
}

func newDatabase(t testing.TB) *database {
	dir, err := os.MkdirTemp("", "outbox-") // The server may run as a user who cannot enter t.TempDir.
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	host := strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(dir)
	d := &database{t: t, dir: dir, dsn: "user=postgres dbname=postgres host='" + host + "'"}
	d.pool, err = pgxpool.New(t.Context(), d.dsn)
	must(t, err)
	t.Cleanup(d.pool.Close)
	d.start()
	return d
}

func (d *database) start() {
	t := d.t
	server := startProcess(t, "postgres", func(span) {}, "./postgres.sh", d.dir)
	t.Cleanup(func() { server.stop(syscall.SIGQUIT) }) // SIGKILL would leave shared memory behind.
	d.server = server
	d.pool.Reset()
	await(t, "the database", func() bool {
		select {
		case <-server.Gone():
			if exit, ok := errors.AsType[*exec.ExitError](server.exit); ok && exit.ExitCode() == 127 {
				t.Skip(server.LastWords())
			}
			t.Fatalf("the database has ended: %v", server.exit)
		default:
		}
		return d.pool.Ping(t.Context()) == nil
	})
}

// number returns the result of a query.
func (d *database) number(query string, args ...any) (n int) {
	d.t.Helper()
	must(d.t, d.pool.QueryRow(d.t.Context(), query, args...).Scan(&n))
	return n
}
