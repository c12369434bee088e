package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// machine describes the properties of the host that affect the results.
type machine struct {
	cpu, memory, kernel, disk string
	sync                      [2]time.Duration // median and p99 of a synced 4 KiB append
	before, after             string           // load averages
}

// look describes the machine and measures the disk that dir is on.
func look(dir string) (m machine, err error) {
	m = machine{cpu: procField("/proc/cpuinfo", "model name"), memory: procField("/proc/meminfo", "MemTotal"), before: loadAverage()}
	if b, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		m.kernel = strings.TrimSpace(string(b))
	}
	name, lasts := onDisk(dir)
	m.disk = name
	if !lasts {
		m.disk += " (NOT A DISK: nothing that is measured here is durable; give -dir)"
	}
	m.sync, err = syncTimes(filepath.Join(dir, "sync"))
	return m, err
}

// syncTimes appends 4 KiB to a new file 300 times, and measures each append with its sync.
func syncTimes(name string) (median [2]time.Duration, err error) {
	f, err := os.Create(name)
	if err != nil {
		return median, err
	}
	defer f.Close()
	h, block := newHistogram(), make([]byte, 4096)
	for range 300 {
		begun := time.Now()
		if _, err := f.Write(block); err != nil {
			return median, err
		}
		if err := syncData(f); err != nil {
			return median, fmt.Errorf("sync: %w", err)
		}
		h.Add(time.Since(begun))
	}
	return [2]time.Duration{h.Quantile(0.5), h.Quantile(0.99)}, nil
}

func (m machine) String() string {
	return fmt.Sprintf(`machine   %d CPUs (%s), %s memory, %s %s/%s, %s
disk      %s; write and fdatasync of 4 KiB: median %s, p99 %s
load      average %s before, %s after: on a busy machine the numbers show the machine
`, runtime.NumCPU(), m.cpu, m.memory, runtime.GOOS, m.kernel, runtime.GOARCH, runtime.Version(), m.disk, short(m.sync[0]), short(m.sync[1]), m.before, m.after)
}

// versions returns the versions of the given modules in this program.
func versions(modules []string) string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	var found []string
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if slices.Contains(modules, m.Path) {
			found = append(found, strings.TrimPrefix(m.Path, "github.com/")+" "+m.Version)
		}
	}
	return strings.Join(found, ", ")
}

// loadAverage returns the one-minute load average, if the system provides it.
func loadAverage() string {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	first, _, _ := strings.Cut(string(b), " ")
	return first
}

// short formats a duration with three significant digits.
func short(d time.Duration) string {
	for unit := time.Duration(1); ; unit *= 10 {
		if d/unit < 1000 {
			return d.Round(unit).String()
		}
	}
}
