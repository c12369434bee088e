package node_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/oarlock/oarlock/node"
)

// A Config inside another value does not reveal its secrets in a log.
func TestSecret_HiddenInLogs(t *testing.T) {
	secret := node.GenerateSecret()
	config := node.Config{Name: "sole", Secret: secret, OldSecrets: [][]byte{secret}}
	for _, settings := range []any{struct{ Cluster node.Config }{config}, struct{ C *node.Config }{&config}, []node.Config{config}} {
		var log bytes.Buffer
		slog.New(slog.NewJSONHandler(&log, nil)).Info("starting", "settings", settings)
		got := log.String()
		if strings.Contains(got, base64.StdEncoding.EncodeToString(secret)) || strings.Count(got, `"(hidden)"`) != 2 {
			t.Errorf("got %s, want both secrets hidden", got)
		}
	}
}

// JSON can supply secrets, but a Config that has lost its secrets in JSON cannot be decoded.
func TestSecret_UnmarshalJSON(t *testing.T) {
	secret := node.GenerateSecret()
	type plain struct {
		Secret     []byte
		OldSecrets [][]byte
	}
	for name, c := range map[string]struct {
		written any
		want    plain
		wantErr error
	}{
		"bytes":      {written: plain{secret, [][]byte{secret}}, want: plain{secret, [][]byte{secret}}},
		"no secrets": {written: node.Config{Name: "sole"}},
		"Secret":     {written: node.Config{Secret: secret}, wantErr: node.ErrInvalid},
		"OldSecrets": {written: node.Config{OldSecrets: [][]byte{secret}}, wantErr: node.ErrInvalid},
	} {
		data, err := json.Marshal(c.written)
		if err != nil {
			t.Fatal(err)
		}
		var read node.Config
		err = json.Unmarshal(data, &read)
		if got := (plain{read.Secret, read.OldSecrets}); !errors.Is(err, c.wantErr) || !cmp.Equal(got, c.want) {
			t.Errorf("%s: got %q, %v, want %q, %v", name, got, err, c.want, c.wantErr)
		}
	}
}
