//go:build integration

package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// invoicesMain runs the nightly invoice of the guide to sharding.
const invoicesMain = `package main
import ("context"; "os"; "time"; "github.com/jackc/pgx/v5/pgxpool"; "github.com/oarlock/oarlock/node/app")

func main() {
	app.Main(func(ctx context.Context, a *app.App) error {
		db, err := pgxpool.New(ctx, os.Getenv("DATABASE")+" pool_max_conns=16")
		if err != nil {
			return err
		}
		a.Go(func(ctx context.Context) error { return runInvoices(ctx, a.Node, db, time.UTC) })
		return nil
	})
}
`

// Three processes run the guide's nightly invoice through a rollout, a crash, an outage of the database, and two
// nights without a process. Each account gets one invoice for each night, and each night is finished once.
//
// Each fault waits for a round that is in progress. The story takes five nights, or more on a slow machine.
func TestLoop_Nights(t *testing.T) {
	t.Parallel()
	accounts, night := 2000, 12*time.Second
	if os.Getenv("OARLOCK_NIGHTLY") == "1" {
		accounts = 50_000
		night = 30 * time.Second
	}
	b := newBiller(t, accounts, night)
	deployed := time.Now()
	b.startAll()
	ready := time.Now()

	b.awaitNewRound("a rollout")
	for i, in := range b.instances {
		must(t, in.stop(syscall.SIGTERM))
		in.batches = i == 2 // Both forms of the work then serve the same rounds.
		b.start(in)
		in.awaitAnswer(t, in.admin+"/readyz", "ok")
	}

	b.awaitNewRound("kill -9")
	b.instances[0].stop(syscall.SIGKILL)
	b.awaitInvoices(b.round, accounts)
	b.start(b.instances[0])

	b.awaitNewRound("an outage of the database")
	b.db.server.stop(syscall.SIGQUIT) // The server must recover as after a crash.
	await(t, "a failure to connect", func() bool {
		return slices.ContainsFunc(b.instances, func(in *billerInstance) bool { return strings.Contains(in.log(), "failed to connect") })
	})
	time.Sleep(night / 4)
	b.logStatus()
	b.db.start()
	b.awaitInvoices(b.round, min(b.invoices(b.round)+accounts/20, accounts))

	// A crash may repeat a call of Finished that has just returned, so the processes die during a round.
	if b.invoices(b.round) > accounts*3/4 {
		b.awaitNewRound("the death of all processes")
	}
	for _, in := range b.instances {
		in.stop(syscall.SIGKILL)
	}
	last := time.Now().Truncate(night).Add(2 * night)
	_, err := b.db.pool.Exec(t.Context(), "INSERT INTO customers VALUES ('newcomer', $1)", last.Add(-night/2))
	must(t, err)
	time.Sleep(time.Until(last))
	b.startAll()

	nights := b.nightsThrough(last)
	if first := nights[0]; first.Before(deployed) || first.After(ready.Add(night)) || len(nights) < 5 {
		t.Errorf("got the nights %v, want at least five, from the first after the deployment at %v", nights, deployed)
	}
	for _, due := range nights {
		b.awaitInvoices(due, accounts)
		await(t, fmt.Sprint("the end of the night ", due), func() bool { return len(b.reports(due)) > 0 })
	}
	b.awaitInvoices(last, accounts+1)
	b.logStatus()
	for _, in := range b.instances {
		in.stop(syscall.SIGKILL)
	}
	for _, due := range nights {
		b.checkNight(due, due.Equal(last))
	}
	if testing.Verbose() {
		for _, p := range b.processes {
			t.Logf("log of process %d:\n%s", p.Pid(), p.log())
		}
	}
}

// A biller is three processes of invoicesMain, with their database.
type biller struct {
	t         *testing.T
	db        *database
	program   string
	accounts  int
	night     time.Duration
	instances []*billerInstance
	processes []*process // including those that have ended
	round     time.Time  // the round of the latest fault
}

type billerInstance struct {
	pod
	admin   string
	batches bool
}

func newBiller(t *testing.T, accounts int, night time.Duration) *biller {
	b := &biller{t: t, db: newDatabase(t), accounts: accounts, night: night}
	code, _ := shardingSamples(t)
	// The quota stretches a round to half of the night, so that a fault can hit it on any machine.
	code = replace(t, code, "Count: 90, Per: time.Second, Burst: 10", fmt.Sprintf("Count: %d, Per: %d, Burst: %d", accounts, night/2, accounts/100))
	b.program = buildGuide(t, invoicesMain, code)
	_, err := b.db.pool.Exec(t.Context(), shardingTables(t)+fmt.Sprintf(`
		ALTER TABLE invoices ADD written timestamptz DEFAULT clock_timestamp();
		CREATE INDEX ON invoices (night);
		INSERT INTO customers SELECT generate_series(1, %d)::text, 'epoch';
		ANALYZE customers`, accounts))
	must(t, err)
	for i := range 3 {
		p := pod{name: fmt.Sprint("app-", i), dir: t.TempDir(), bind: freeAddress(t)}
		b.instances = append(b.instances, &billerInstance{pod: p, admin: freeAddress(t)})
	}
	return b
}

func (b *biller) start(in *billerInstance) {
	args := []string{"-i", "DATABASE=" + b.db.dsn, "QUOTA=1", "NIGHT=" + b.night.String()}
	if in.batches {
		args = append(args, "BATCHES=1")
	}
	args = append(args, b.program, "--name", in.name, "--dir", in.dir, "--bind", in.bind, "--listen", in.admin,
		"--http=127.0.0.1:0", "--bootstrap=3", "--shutdown-delay=0s")
	for _, peer := range b.instances {
		args = append(args, "--join", peer.bind)
	}
	in.process = startProcess(b.t, in.name, func(span) {}, "env", args...)
	b.processes = append(b.processes, in.process)
}

func (b *biller) startAll() {
	for _, in := range b.instances {
		b.start(in)
	}
	for _, in := range b.instances {
		in.awaitAnswer(b.t, in.admin+"/readyz", "ok")
	}
}

func (b *biller) invoices(night time.Time) int {
	return b.db.number("SELECT count(*) FROM invoices WHERE night = $1", night)
}

// awaitProgress waits until ok returns true, for as long as the processes keep writing invoices.
func (b *biller) awaitProgress(what string, ok func() bool) {
	b.t.Helper()
	const total = "SELECT count(*) FROM invoices"
	for tick := time.Tick(b.night / 50); !ok(); <-tick {
		before := b.db.number(total)
		await(b.t, what, func() bool {
			<-tick // Frequent counts would take the database's time.
			return b.db.number(total) > before || ok()
		})
	}
}

func (b *biller) awaitInvoices(night time.Time, want int) {
	b.t.Helper()
	b.awaitProgress(fmt.Sprint(want, " invoices for ", night), func() bool { return b.invoices(night) >= want })
}

// awaitNewRound waits until a round after that of the latest fault has begun, and is far from its end.
func (b *biller) awaitNewRound(fault string) {
	b.t.Helper()
	b.awaitProgress("a round for "+fault, func() bool {
		var latest time.Time
		must(b.t, b.db.pool.QueryRow(b.t.Context(), "SELECT coalesce(max(night), 'epoch') FROM invoices").Scan(&latest))
		done := b.invoices(latest)
		if !latest.After(b.round) || done == 0 || done > b.accounts*2/3 {
			return false
		}
		b.round = latest
		b.t.Logf("%s: %s after %d invoices for %s", time.Now().Format(time.TimeOnly), fault, done, latest.Format(time.TimeOnly))
		return true
	})
}

// nightsThrough returns the due times from that of the first invoice.
func (b *biller) nightsThrough(last time.Time) (nights []time.Time) {
	rows, _ := b.db.pool.Query(b.t.Context(), "SELECT DISTINCT night FROM invoices ORDER BY night") // CollectRows returns the error.
	invoiced, err := pgx.CollectRows(rows, pgx.RowTo[time.Time])
	must(b.t, err)
	if slices.ContainsFunc(invoiced, func(due time.Time) bool { return !due.Truncate(b.night).Equal(due) }) {
		b.t.Errorf("got invoices for %v, want only due times", invoiced)
	}
	for due := invoiced[0]; !due.After(last); due = due.Add(b.night) {
		nights = append(nights, due)
	}
	return nights
}

// A report is the line that the guide's Finished has logged.
type report struct {
	at         time.Time
	hasFailing bool
}

func (b *biller) reports(night time.Time) (reports []report) {
	line := regexp.MustCompile(`time=(\S+) level=INFO msg=invoiced night=` + night.UTC().Format("2006-01-02T15:04:05") + `\S* failing=(\d+)`)
	for _, p := range b.processes {
		for _, match := range line.FindAllStringSubmatch(p.log(), -1) {
			at, err := time.Parse(time.RFC3339, match[1])
			must(b.t, err)
			reports = append(reports, report{at: at, hasFailing: match[2] != "0"})
		}
	}
	return reports
}

// checkNight checks the number of a night's invoices, whose primary key rules out duplicates. It also checks that
// Finished ran once, and after the last invoice unless it reported failing keys.
func (b *biller) checkNight(night time.Time, hasNewcomer bool) {
	want := b.accounts
	if hasNewcomer {
		want++
	}
	if got := b.invoices(night); got != want {
		b.t.Errorf("%v: got %d invoices, want %d", night, got, want)
	}
	reports := b.reports(night)
	if len(reports) != 1 {
		b.t.Errorf("%v: got the calls %v of Finished, want one", night, reports)
	}
	finished := reports[0].at.Add(time.Millisecond) // The log truncates its times.
	late := b.db.number("SELECT count(*) FROM invoices WHERE night = $1 AND written > $2", night, finished)
	if late > 0 && !reports[0].hasFailing {
		b.t.Errorf("%v: got %d invoices after Finished, which reported no failing key", night, late)
	}
}

// logStatus logs what an operator sees.
func (b *biller) logStatus() {
	cmd := exec.Command(b.program, "oarlock", "--url", "http://"+b.instances[1].admin, "status")
	cmd.Env = []string{}
	out, _ := cmd.CombinedOutput() // The exit code only repeats the verdict.
	b.t.Logf("oarlock status:\n%s", out)
}
