package discovery

import (
	"testing"

	"github.com/oarlock/oarlock/node"
)

// Whatever a record contains, the picker can use the table, and deleting the record undoes the put.
func FuzzTable(f *testing.F) {
	f.Add([]byte(`{"name":"orders","addr":"b:80","tags":{"v":"1"},"weight":2,"zone":"east"}`))
	f.Add([]byte(`{"name":"orders","addr":"a:80","weight":9223372036854775807}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, value []byte) {
		table := newTable(nil)
		table.put(node.Record{Key: recordKey("orders", 1), Value: []byte(`{"name":"orders","addr":"a:80"}`)})
		table.put(node.Record{Key: recordKey("orders", 2), Value: value})
		if got := newPool(table, "", nil).choose().instance; got.Name != "orders" || got.Weight < 1 {
			t.Errorf("picked %+v", got)
		}
		table.delete(recordKey("orders", 2))
		if got := table.instances(); len(got) != 1 || got[0].Addr != "a:80" || got[0].Weight != 1 {
			t.Errorf("got %+v after the delete, want the first instance", got)
		}
	})
}
