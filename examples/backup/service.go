package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/cron"
)

const (
	suffix  = ".backup"
	partial = ".partial"
)

// backups is the part to copy. Every process runs the same, and cron picks one for each backup.
type backups struct {
	node *node.Node
	dir  string // on storage that all processes share and that outlives the cluster's disks
	keep int    // number of files
	done func(name string, info node.BackupInfo)
}

// run takes part in the schedule until ctx ends or the node closes.
func (b *backups) run(ctx context.Context, schedule cron.Schedule) error {
	// Missed backups cannot be made up for, so only the latest due time runs.
	return cron.Run(ctx, b.node, "backup", schedule, &cron.Options{MaxCatchUp: 1, Timeout: time.Hour}, b.take)
}

// take writes, syncs and verifies a backup before it gives the file its name. A file with that
// suffix is therefore always complete.
func (b *backups) take(ctx context.Context, job cron.Job) error {
	// The token keeps a repeated attempt from replacing a file, and sorts the files by age.
	name := fmt.Sprintf("%020d-%s%s", job.Token, job.Due.UTC().Format("20060102T150405Z"), suffix)
	path := filepath.Join(b.dir, name)
	info, err := b.write(ctx, path+partial)
	if err == nil {
		err = os.Rename(path+partial, path)
	}
	if err != nil {
		_ = os.Remove(path + partial) // If this fails, a later run removes the file.
		return err
	}
	if err := syncDir(b.dir); err != nil {
		return err
	}
	if err := b.prune(name); err != nil {
		return err
	}
	b.done(name, info)
	return nil
}

func (b *backups) write(ctx context.Context, path string) (node.BackupInfo, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return node.BackupInfo{}, err
	}
	defer f.Close()
	if _, err := b.node.Backup(ctx, f, nil); err != nil {
		return node.BackupInfo{}, err
	}
	_, err = f.Seek(0, 0)
	if err := errors.Join(err, f.Sync()); err != nil {
		return node.BackupInfo{}, err
	}
	return node.Inspect(f)
}

// prune removes the oldest backups, and the leftovers of attempts before the given one.
func (b *backups) prune(newest string) error {
	entries, err := os.ReadDir(b.dir)
	kept := 0
	for _, e := range slices.Backward(entries) {
		name, complete := e.Name(), strings.HasSuffix(e.Name(), suffix)
		if complete {
			kept++
		}
		if complete && kept > b.keep || strings.HasSuffix(name, suffix+partial) && name < newest {
			err = errors.Join(err, os.Remove(filepath.Join(b.dir, name)))
		}
	}
	return err
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
