package security_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
)

// A program that logs its Config does not log its secrets, in any of the usual encodings.
func TestConfig_PrintsNoSecret(t *testing.T) {
	current, old := node.GenerateSecret(), node.GenerateSecret()
	c := node.Config{Name: "node-7", Secret: bytes.Clone(current), OldSecrets: [][]byte{bytes.Clone(old)}}
	var text, json strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Info("opening", "config", c)
	slog.New(slog.NewJSONHandler(&json, nil)).Info("opening", "config", &c)
	outputs := map[string]string{"slog text": text.String(), "slog JSON": json.String()}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		outputs[verb] = fmt.Sprintf(verb, c)
		outputs[verb+" of a field"] = fmt.Sprintf(verb, struct{ Cluster node.Config }{c})
	}
	for name, got := range outputs {
		if !strings.Contains(got, c.Name) {
			t.Errorf("%s: got %s, want the other fields", name, got)
		}
		for _, s := range [][]byte{current, old} {
			goSyntax := strings.TrimPrefix(fmt.Sprintf("%#v", s), "[]byte")
			for _, form := range []string{string(s), fmt.Sprintf("%d", s), goSyntax, base64.StdEncoding.EncodeToString(s)} {
				if strings.Contains(got, form) {
					t.Errorf("%s shows a secret", name)
				}
			}
		}
	}
	if !bytes.Equal(c.Secret, current) || !bytes.Equal(c.OldSecrets[0], old) {
		t.Error("printing changed the secrets")
	}
}
