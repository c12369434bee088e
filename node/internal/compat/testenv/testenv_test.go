package testenv

import (
	"os"
	"testing"
)

func TestRemoveSettings(t *testing.T) {
	wantKept := map[string]bool{"OARLOCK_JOIN": false, "OARLOCK_URL": false, "OARLOCK_MIXED": true, "OTHER_JOIN": true}
	for name := range wantKept {
		t.Setenv(name, "1")
	}
	removeSettings()
	for name, want := range wantKept {
		if _, got := os.LookupEnv(name); got != want {
			t.Errorf("%s is set: got %v, want %v", name, got, want)
		}
	}
}
