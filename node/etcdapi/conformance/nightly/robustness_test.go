//go:build nightly && linux

package nightly

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/time/rate"
)

// etcd's validator accepts what etcd's traffic observes during faults: linearizable requests, reads
// of old revisions, and watches.
func TestRobustness(t *testing.T) {
	// This is enough for a busy machine, and lets clients turn to the new owner during a fault.
	traffic.RequestTimeout = time.Second
	for name, load := range map[string]traffic.Traffic{"Put": traffic.EtcdPut, "Kubernetes": traffic.Kubernetes, "Lease": traffic.EtcdPutDeleteLease} {
		t.Run(name, func(t *testing.T) {
			c := startOarlock(t)
			reports, last := runTraffic(t, c, load)
			log, revisions := rebuildLog(t, c.clients[0], last)
			if name == "Lease" {
				closeGaps(reflect.ValueOf(&reports).Elem(), revisions)
			}
			stats := traffic.CalculateStats(reports, 0, time.Hour)
			dropIneffective(reports, log)
			config := validate.Config{ExpectRevisionUnique: load.ExpectUniqueRevision()}
			result := validate.ValidateAndReturnVisualize(zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel)), config, reports, log, time.Minute)
			t.Logf("%d requests succeeded and %d failed, in %d revisions", stats.Successes, stats.Failures, len(log))
			check(t, result.Error())
			if len(log) < 200 || result.Watch.Status != validate.Success {
				t.Errorf("got %d revisions and the verdict %q on watches, want at least 200 and success", len(log), result.Watch)
			}
		})
	}
}

func runTraffic(t *testing.T, c *cluster, load traffic.Traffic) (_ []report.ClientReport, lastRevision int64) {
	ctx := t.Context()
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	check(t, traffic.CheckEmptyDatabaseAtStart(ctx, zap.NewNop(), c.endpoints, clients))
	finish := make(chan struct{})
	p := traffic.RunTrafficLoopParam{
		QPSLimiter: rate.NewLimiter(200, 200), IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(3),
		KeyStore:                           traffic.NewKeyStore(10, "key"), Storage: traffic.NewKubernetesStorage(), Finish: finish,
	}
	var running sync.WaitGroup
	check(t, traffic.SimulateKeyValueTraffic(ctx, &running, &traffic.KeyValueMedium, c.endpoints, clients, load, p))
	check(t, traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, c.endpoints, clients, load, traffic.RunWatchLoopParam{
		Config: traffic.WatchDefault, QPSLimiter: p.QPSLimiter, KeyStore: p.KeyStore, Storage: p.Storage, Finish: finish, Logger: zap.NewNop(),
	}))
	until, watched := make(chan int64, 1), make(chan error, 1)
	go func() { // Stops at the last revision.
		watched <- client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: c.endpoints, MaxRevisionChan: until, ClientSet: clients,
		})
	}()
	c.injectFaults(nil)
	close(finish)
	running.Wait()

	last, err := clients.NewClient(c.endpoints)
	check(t, err)
	response, err := last.Put(ctx, "last", "write")
	check(t, err)
	until <- response.Header.Revision
	check(t, <-watched)
	return clients.Reports(), response.Header.Revision
}

// rebuildLog returns a transaction for each revision that changed a key, in place of etcd's WAL. It
// also returns those revisions, preceded by the first.
func rebuildLog(t *testing.T, c *clientv3.Client, last int64) (log []model.EtcdRequest, revisions []int64) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	revisions = []int64{1}
	for r := range c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		for _, e := range r.Events {
			if e.Kv.ModRevision != revisions[len(log)] {
				revisions = append(revisions, e.Kv.ModRevision)
				log = append(log, model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{}})
			}
			op := model.EtcdOperation{Type: model.DeleteOperation, Delete: model.DeleteOptions{Key: string(e.Kv.Key)}}
			if e.Type == clientv3.EventTypePut {
				op = model.EtcdOperation{Type: model.PutOperation, Put: model.PutOptions{Key: string(e.Kv.Key), Value: model.ToValueOrHash(string(e.Kv.Value))}}
			}
			txn := log[len(log)-1].Txn
			txn.OperationsOnSuccess = append(txn.OperationsOnSuccess, op)
		}
		if revisions[len(log)] >= last {
			return log, revisions
		}
	}
	t.Fatalf("the watch ended before revision %d", last)
	return nil, nil
}

// dropIneffective removes the failed requests that explain no revision of the log. The validator would
// try each of them at every later moment. Without them, it rejects any effect that they had.
func dropIneffective(reports []report.ClientReport, log []model.EtcdRequest) {
	unexplained := slices.Clone(log)
	for _, r := range reports {
		for _, op := range r.KeyValue {
			response := op.Output.(model.MaybeEtcdResponse)
			if response.Txn != nil && changedKeys(op.Input.(model.EtcdRequest).Txn, response.Txn) {
				unexplained[response.Revision-2].Txn = nil // The log begins at revision 2.
			}
		}
	}
	for i := range reports {
		reports[i].KeyValue = slices.DeleteFunc(reports[i].KeyValue, func(op porcupine.Operation) bool {
			failure := op.Output.(model.MaybeEtcdResponse).Error
			explains := func(entry model.EtcdRequest) bool {
				return entry.Txn != nil && mayCause(op.Input.(model.EtcdRequest), entry.Txn.OperationsOnSuccess)
			}
			return failure == rpctypes.ErrLeaseNotFound.Error() || failure != "" && !slices.ContainsFunc(unexplained, explains)
		})
	}
}

func changedKeys(request *model.TxnRequest, response *model.TxnResponse) bool {
	ops := request.OperationsOnSuccess
	if response.Failure {
		ops = request.OperationsOnFailure
	}
	return slices.ContainsFunc(ops, isPut) || slices.ContainsFunc(response.Results, func(r model.EtcdOperationResult) bool { return r.Deleted > 0 })
}

func isPut(op model.EtcdOperation) bool { return op.Type == model.PutOperation }

func mayCause(request model.EtcdRequest, changes []model.EtcdOperation) bool {
	if request.Txn == nil {
		return request.Type == model.LeaseRevoke && !slices.ContainsFunc(changes, isPut)
	}
	missing := slices.Clone(changes)
	for _, op := range request.Txn.AllOperations() {
		op.Put.LeaseID = 0 // as in the log
		missing = slices.DeleteFunc(missing, func(change model.EtcdOperation) bool { return change == op })
	}
	return len(missing) == 0
}

// closeGaps renumbers all revisions in v by their order. Here a lease takes a revision, which etcd's
// model does not allow. Pointers and slices are copied, because the reports may share them.
func closeGaps(v reflect.Value, revisions []int64) {
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if v.IsNil() {
			return
		}
		clone := reflect.New(v.Elem().Type())
		clone.Elem().Set(v.Elem())
		closeGaps(clone.Elem(), revisions)
		if v.Kind() == reflect.Interface {
			clone = clone.Elem()
		}
		v.Set(clone)
	case reflect.Slice:
		v.Set(reflect.AppendSlice(v.Slice3(0, 0, 0), v))
		for i := range v.Len() {
			closeGaps(v.Index(i), revisions)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if value.CanInt() && strings.HasSuffix(field.Name, "Revision") && value.Int() > 0 {
				rank, found := slices.BinarySearch(revisions, value.Int())
				if found || v.Type() == reflect.TypeFor[model.WatchRequest]() { // A watch starts after the gap.
					rank++
				}
				value.SetInt(int64(rank))
			} else if field.IsExported() {
				closeGaps(value, revisions)
			}
		}
	}
}
