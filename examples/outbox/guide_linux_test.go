//go:build integration

package main

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

const guideHeader = `package main
import ("context"; "database/sql"; "errors"; "flag"; "fmt"; "log"; "net/http"; "os"; "os/signal"; "strconv"; "sync/atomic"; "syscall"; "time")
import _ "github.com/jackc/pgx/v5/stdlib"
`

// The samples of the guide to embedding form a program that does what the guide says. The test is in this
// module because the samples need a database.
func TestGuide(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	page := readGuide(t, "embedding.md")
	program := buildGuide(t, guideHeader+blocks(page, "text")+blocks(page, "go"))
	_, err := db.pool.Exec(t.Context(), blocks(page, "sql"))
	must(t, err)

	db.server.stop(syscall.SIGINT) // The node must start without its database.
	addr := freeAddress(t)
	p := startProcess(t, "billing", func(span) {}, program, "-http", addr, "-database", db.dsn, "-oarlock-dir", t.TempDir(),
		"-oarlock-bind=127.0.0.1:0", "-oarlock-bootstrap=1", "-oarlock-shards=2", "-oarlock-shutdown-delay=0s")
	p.awaitAnswer(t, addr+"/ops/readyz", "ok")
	db.start()
	p.awaitAnswer(t, addr+"/tenants/acme/meter", "acme")
	await(t, "the write of the task", func() bool { return db.number("SELECT count(*) FROM tenants WHERE used > 0") == 1 }, p)
	_, err = send(http.MethodPost, addr+"/tenants/acme/bill", "")
	must(t, err)
	if got := db.number("SELECT billed FROM tenants"); got == 0 {
		t.Error("the write under the lock is missing")
	}
	p.awaitAnswer(t, addr+"/limit", "100")
	_, err = send(http.MethodPut, addr+"/limit/7", "")
	must(t, err)
	p.awaitAnswer(t, addr+"/limit", "7")

	_, err = db.pool.Exec(t.Context(), "INSERT INTO tenants (name, price) SELECT i::text, 1 FROM generate_series(1, 100) i")
	must(t, err)
	await(t, "the writes of many tasks", func() bool { return db.number("SELECT count(*) FROM tenants WHERE used < 2") == 0 }, p)
	if got := db.number("SELECT sum(sessions)::int FROM pg_stat_database"); got > 50 {
		t.Errorf("got %d connections in all, want at most 50", got)
	}
	must(t, p.stop(syscall.SIGTERM))
}

func readGuide(t testing.TB, name string) string {
	page, err := os.ReadFile("../../docs/" + name)
	must(t, err)
	return string(page)
}

// blocks returns the code of all blocks of a page that are in the language.
func blocks(page, language string) string { return strings.Join(eachBlock(page, language), "") }

func eachBlock(page, language string) (code []string) {
	for _, match := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(page, -1) {
		code = append(code, match[1])
	}
	return code
}

// buildGuide builds a program from the texts of its files, and returns its path.
func buildGuide(t *testing.T, sources ...string) string {
	program := filepath.Join(t.TempDir(), "billing")
	args := []string{"build", "-o", program}
	for i, source := range sources {
		file := fmt.Sprint(program, i, ".go")
		must(t, os.WriteFile(file, []byte(source), 0o600))
		args = append(args, file)
	}
	if out, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return program
}
