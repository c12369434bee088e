package cli

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/admin"
)

// wideNumbers returns the JSON names of the 64-bit integers that t leads to and that are encoded as
// numbers only. Counts that grow by one, and sizes, cannot reach 2^53 and are left out.
func wideNumbers(t reflect.Type) (names []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return wideNumbers(t.Elem())
	case reflect.Func: // an iterator
		for in := range t.Ins() {
			names = append(names, wideNumbers(in)...)
		}
	case reflect.Struct:
		for f := range t.Fields() {
			name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			switch kind := f.Type.Kind(); {
			case !f.IsExported(), strings.Contains(options, "string"):
			case kind == reflect.Int64 && slices.Contains([]string{"version", "completed", "skipped", "bytes"}, name):
			case kind == reflect.Int64, kind == reflect.Uint64:
				names = append(names, name)
			default:
				names = append(names, wideNumbers(f.Type)...)
			}
		}
	}
	return names
}

// Every 64-bit value in an answer of the API or in a report is available as a string, because
// JavaScript and older versions of jq round numbers above 2^53.
func TestJSON_LargeNumbers(t *testing.T) {
	for m := range reflect.TypeFor[*admin.Client]().Methods() {
		for result := range m.Type.Outs() {
			if names := wideNumbers(result); len(names) > 0 && result != reflect.TypeFor[node.BackupInfo]() {
				t.Errorf("Client.%s: got the numbers %q, want strings", m.Name, names)
			}
		}
	}
	for _, report := range []any{filled[node.BackupInfo](), filled[node.RestoreReport]()} {
		var out bytes.Buffer
		r := &run{app: &app{json: true}, console: console{out: newStream(&out)}}
		names := wideNumbers(reflect.TypeOf(report))
		if err := r.report(report, nil); err != nil || len(names) == 0 {
			t.Fatalf("%T: got %v and %d numbers, want some numbers", report, err, len(names))
		}
		for _, name := range names {
			if !regexp.MustCompile(`"` + name + `(_str)?": "1"`).Match(out.Bytes()) {
				t.Errorf("%T: %s is not available as a string", report, name)
			}
		}
	}
}
