package secure

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/oarlock/oarlock/transport/internal/limit"
)

// reloadEvery is how often certificate files are read again.
const reloadEvery = 2 * time.Second

// CertificateError returns why changed certificate files are not in use, or why peers would refuse
// the certificate that is in use. It returns nil if the files are in order, or if the certificates
// do not come from files. It does not block.
func (t *Transport) CertificateError() error {
	if r := t.credentials.reloader; r != nil {
		return *r.problem.Load()
	}
	return nil
}

// A reloader follows the certificate files. It never replaces a certificate that peers accept with
// one that they are known to refuse.
type reloader struct {
	paths   Certificates
	host    string // of the node's address
	current *atomic.Pointer[configs]
	problem atomic.Pointer[error] // never nil

	// These fields belong to watch.
	inUse    *keySet
	required requirements
}

// newReloader loads the files into current. A certificate that peers would refuse is only reported,
// because a renewal or a corrected clock repairs the node without a restart.
func newReloader(paths Certificates, addr string, current *atomic.Pointer[configs]) (*reloader, error) {
	// A relative path must keep its meaning if the process changes its working directory.
	for _, path := range []*string{&paths.CertFile, &paths.KeyFile, &paths.CAFile} {
		abs, err := filepath.Abs(*path)
		if err != nil {
			return nil, err
		}
		*path = abs
	}
	r := &reloader{paths: paths, host: limit.Host(addr), current: current}
	r.required = requirements{name: paths.requiredName(), exactName: paths.requiredName()}
	if _, err := r.reload(); err != nil {
		return nil, err
	}
	r.problem.Store(new(r.checkInUse()))
	return r, nil
}

// watch reloads the files until ctx ends.
func (r *reloader) watch(ctx context.Context, log hclog.Logger) {
	tick := time.NewTicker(reloadEvery)
	defer tick.Stop()
	var lines limit.Lines
	warn := func(msg string, err error) {
		if _, ok := lines.Note(msg, time.Now()); ok {
			log.Warn(msg, "err", err)
		}
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		changed, problem := r.reload()
		if changed {
			log.Info("reloaded certificates")
		} else if problem != nil {
			warn("cannot reload certificates, keeping the previous ones", problem)
			problem = fmt.Errorf("the changed certificate files are not used: %w", problem)
		}
		if err := r.checkInUse(); err != nil {
			warn("this node's certificate is not valid", err)
			problem = err
		}
		r.problem.Store(&problem)
	}
}

// reload reads the files, and uses them if they have changed and would do no harm.
func (r *reloader) reload() (changed bool, err error) {
	files, err := readPEMFiles(&r.paths)
	if err != nil || r.inUse != nil && files == r.inUse.files {
		return false, err
	}
	next, err := files.parse()
	if err != nil {
		return false, err
	}
	if r.inUse != nil && r.checkInUse() == nil {
		if err := r.checkRenewal(next); err != nil {
			return false, err
		}
	}
	r.inUse = next
	r.current.Store(new(mutualConfigs(next.pair, next.roots).harden(r.paths.requiredName())))
	return true, nil
}

// checkInUse returns why peers would refuse the certificate in use. It also learns from that
// certificate what to require of renewals.
func (r *reloader) checkInUse() error {
	if r.required.name == "" && r.inUse.chain[0].VerifyHostname(r.host) == nil {
		r.required.name = r.host
	}
	r.required.trusted = r.required.trusted || r.inUse.verify(requirements{trusted: true}) == nil
	if err := r.inUse.check(r.required); err != nil {
		return fmt.Errorf("peers refuse the certificate in use: %w", err)
	}
	return nil
}

func (r *reloader) checkRenewal(next *keySet) error {
	if err := next.check(r.required); err != nil {
		return err
	}
	// Peers may resolve the node's name themselves, and then verify the IP address.
	was, leaf := r.inUse.chain[0].IPAddresses, next.chain[0]
	kept := func(ip net.IP) bool { return leaf.VerifyHostname(ip.String()) == nil }
	if r.paths.ServerName == anyName && len(was) > 0 && !slices.ContainsFunc(was, kept) {
		return fmt.Errorf("%s: the certificate has none of the previous IP addresses %v", r.paths.CertFile, was)
	}
	return nil
}
