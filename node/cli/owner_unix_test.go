//go:build unix

package cli

import (
	"cmp"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A new file belongs to the owner of its directory, even if root writes it, unless the directory
// is sticky.
func TestFiles_Owner(t *testing.T) {
	dir, want := t.TempDir(), cmp.Or(os.Geteuid(), 12345)
	if err := os.Chown(dir, want, -1); err != nil {
		t.Fatal(err)
	}
	s := answering(t, map[string]any{"status": nil, "records": nil, "jobs": nil})
	s.Start()
	for _, step := range [][2]string{{"keygen", "secret"}, {"export", "data"}, {"export", "data"}, {"keygen", "shared"}} {
		command, path := step[0], filepath.Join(dir, step[1])
		if step[1] == "shared" {
			os.Chmod(dir, os.ModeSticky|0o777)
			want = os.Geteuid()
		}
		out, _ := execute(t, s.URL, command, path, "--yes")
		var stat syscall.Stat_t
		if err := syscall.Stat(path, &stat); err != nil || int(stat.Uid) != want || stat.Mode&0o777 != 0o600 {
			t.Errorf("%s: got user %d, mode %o and %v after %q; want user %d and mode 600", command, stat.Uid, stat.Mode, err, out, want)
		}
	}
}
