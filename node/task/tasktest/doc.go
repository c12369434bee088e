// Package tasktest runs one task function in a unit test.
//
// A [Task] has one key on a real node in memory, so tokens, guarded writes and the steps of a stop are
// those of production. The test decides when each run starts and how it ends. Records outlast a run, so
// the next run finds what the last one saved.
//
//	func TestCounter(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			tt := tasktest.New[Tenant](t, "acme")
//			tt.Start(Tenant{Plan: "gold"}, newService(tt.Node()).work)
//			if got := tt.Do(httptest.NewRequest("POST", "/count", nil)); got.Code != http.StatusOK {
//				t.Errorf("got status %d, want 200", got.Code)
//			}
//			if err := tt.Stop(); err != nil {
//				t.Errorf("the last save: %v", err)
//			}
//		})
//	}
//
// The test must run in a [testing/synctest] bubble, where a slow batch takes no real time. Package
// nodetest describes the limits of virtual time, and tests a service on several nodes.
package tasktest
