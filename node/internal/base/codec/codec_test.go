package codec

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func encodeError[T any](v T) error {
	_, err := Encode(nil, &v)
	return err
}

type custom struct{ Meta any }

func (c custom) MarshalJSON() ([]byte, error)  { return json.Marshal(c.Meta) }
func (c *custom) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &c.Meta) }

type (
	text   struct{ s string }
	hidden struct {
		s    string
		self *hidden
	}
	binary string
)

func (x text) MarshalText() ([]byte, error)    { return []byte(x.s), nil }
func (x *hidden) MarshalJSON() ([]byte, error) { return json.Marshal(x.s) }
func (x binary) MarshalJSON() ([]byte, error)  { return json.Marshal([]byte(x)) }

// Encode refuses exactly the values that would read back differently.
func TestEncode(t *testing.T) {
	const large = int64(1<<53 + 1)
	type mixed struct {
		Exact int64
		Loose any
	}
	cycle := &hidden{s: "\ufffd"}
	cycle.self = cycle
	type partial struct {
		Kept       string
		Omitted    string `json:"-"`
		unexported string
		Bytes      []byte
		Own        binary
	}
	for name, err := range map[string]error{
		"string":               encodeError("caf\xe9"),
		"MarshalText":          encodeError(text{"\xff"}),
		"MarshalText of a key": encodeError(map[text]int{{"\xff"}: 1}),
		"MarshalJSON":          encodeError([]hidden{{s: "\xff"}}),
		"embedded struct":      encodeError(struct{ *partial }{&partial{Kept: "\xff"}}),
		"own methods":          encodeError(custom{large}),
		"map key":              encodeError(map[string]int{"\xff": 1}),
		"nested string":        encodeError([]mixed{{Loose: []string{"\ufffd", "\xff"}}}),
		"integer in a map":     encodeError(map[string]any{"n": large}),
		"negative integer":     encodeError[any](-large),
		"largest integer":      encodeError([]any{uint64(math.MaxUint64)}),
		"struct in any":        encodeError(mixed{Loose: mixed{Exact: large}}),
		"long decimal":         encodeError[any](json.Number("1234567890.1234567891")),
	} {
		if err == nil {
			t.Errorf("%s: an altered value was accepted", name)
		}
	}
	for name, err := range map[string]error{
		"replacement character":   encodeError("\ufffd"),
		"text of the escape":      encodeError(`\ufffd`),
		"cycle":                   encodeError(cycle),
		"fields that are no text": encodeError(partial{"\ufffd", "\xff", "\xff", []byte("\xff"), "\xff"}),
		"raw JSON":                encodeError(json.RawMessage(`["\ufffd",9007199254740993]`)),
		"bytes":                   encodeError([]byte("\xff")),
		"concrete integer":        encodeError(mixed{Exact: large, Loose: json.Number("1.50")}),
		"exact numbers":           encodeError([]any{large - 1, math.Pi, 1e300, "9007199254740993"}),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Unexported fields are found at any depth, unless they are meant to be omitted.
func TestShape_Dropped(t *testing.T) {
	type embedded struct{ Kept, Twice, lost int }
	type Other struct{ Twice int }
	type state struct {
		embedded
		Other
		balance int
		scratch int `json:"-"`
		mu      *sync.Mutex
		At      time.Time
		Next    *state
		Lines   map[string][]struct{ cents int }
	}
	got := shapeOf(reflect.TypeOf(state{embedded: embedded{lost: 1}, balance: 1, scratch: 1, mu: nil})).dropped
	if want := []string{"embedded.lost", "embedded.Twice", "Other.Twice", "balance", "Lines.cents"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type (
	stamped struct {
		time.Time
		N int
	}
	ownMethods     stamped
	ownEncoder     stamped
	generic[T any] struct {
		time.Time
		N T
	}
	constant struct{}
)

func (ownMethods) MarshalJSON() ([]byte, error) { return nil, nil }
func (*ownMethods) UnmarshalJSON([]byte) error  { return nil }
func (ownEncoder) MarshalJSON() ([]byte, error) { return nil, nil }
func (generic[T]) MarshalJSON() ([]byte, error) { return nil, nil }
func (*generic[T]) UnmarshalJSON([]byte) error  { return nil }
func (constant) MarshalJSON() ([]byte, error)   { return nil, nil }

// The method of an embedded type drops the other fields, unless the struct has methods of its own.
func TestShape_Bypassed(t *testing.T) {
	for value, want := range map[any]string{
		stamped{}:               "N",
		ownEncoder{}:            "N",
		struct{ In *stamped }{}: "In.N",
		struct{ stamped }{}:     "stamped.N",
		struct {
			*hidden
			N int
		}{}: "N",
		struct {
			text
			N int
		}{}: "N",
		struct {
			constant
			N int
		}{}: "N",
		struct{ time.Time }{}: "",
		ownMethods{}:          "",
		generic[int]{}:        "",
	} {
		if got := strings.Join(shapeOf(reflect.TypeOf(value)).dropped, " "); got != want {
			t.Errorf("%T: got %q, want %q", value, got, want)
		}
	}
}
