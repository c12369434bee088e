//go:build integration

package main

import (
	"bytes"
	"sync"
	"time"

	"github.com/oarlock/oarlock/bench/chaos/internal/workload"
	"github.com/oarlock/oarlock/node"
)

// banks serves a bank on every node, and returns the handle of the last node.
func (v *virtualCluster) banks() (b *workload.Bank) {
	for i := range v.members {
		opened, err := v.client(i).OpenBank(v.t.Context(), "aimed", 0)
		v.must(err)
		v.tasks.Go(func() { opened.Serve(v.t.Context()) }) // stops with the node
		b = opened
	}
	return b
}

// payAll makes every account pay every account.
func (v *virtualCluster) payAll(b *workload.Bank) {
	for k := range workload.Accounts * workload.Accounts {
		_, err := b.Pay(v.t.Context(), k/workload.Accounts, k%workload.Accounts)
		v.must(err)
	}
}

// audit checks the bank at rest, before and after a further transfer between all accounts.
func (v *virtualCluster) audit(b *workload.Bank) {
	time.Sleep(5 * time.Second)
	v.must(b.Audit(v.t.Context(), true))
	v.payAll(b)
	time.Sleep(time.Second)
	v.must(b.Audit(v.t.Context(), true))
}

// bankCrash kills a holder whose messages have taken effect, before it deletes them.
func bankCrash(v *virtualCluster) {
	b := v.banks()
	v.payAll(b)
	v.Kill(0)
	v.audit(b)
}

// bankRestore makes transfers between the copies of two shards, and restores that backup.
func bankRestore(v *virtualCluster) {
	b := v.banks()
	v.payAll(b)
	var backup bytes.Buffer
	between := sync.OnceFunc(func() {
		v.payAll(b)
		time.Sleep(time.Second)
	})
	_, err := v.c.Node(1).Backup(v.t.Context(), &backup, &node.BackupOptions{Progress: func(node.BackupProgress) { between() }})
	v.must(err)
	v.audit(b)
	v.restore(backup.Bytes())
	v.audit(v.banks())
}
