package admin

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A node of release 0.12.0 would drop the keys that merely wait, so the request must be one that it refuses.
func TestClient_DropAllLoopDebts_OlderRelease(t *testing.T) {
	old := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := (&call{r: r}).parseQuery("name through")
		if err == nil {
			t.Error("the old node has dropped the debts")
			return
		}
		w.WriteHeader(http.StatusBadRequest)
		json.NewEncoder(w).Encode(errorBody{Error: &Error{Code: "invalid", Message: err.Error()}})
	}))
	defer old.Close()
	client := &Client{URL: old.URL}
	err := client.DropAllLoopDebts(t.Context(), "invoices", time.Now())
	if err == nil || !strings.Contains(err.Error(), "use an upgraded node") {
		t.Errorf("got %v, want the advice to use an upgraded node", err)
	}
}
