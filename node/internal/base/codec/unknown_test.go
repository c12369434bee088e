package codec

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
)

// rewrite decodes a stored value, changes it and returns what is stored afterwards.
func rewrite[T any](t testing.TB, stored string, change func(*T)) string {
	decode := func(data []byte) (T, error) { return Decode[T](nil, data) }
	v, err := decode([]byte(stored))
	if err != nil {
		t.Fatal(err)
	}
	encode := func() []byte {
		data, err := json.Marshal(&v)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}
	original := NewOriginal([]byte(stored), encode(), &v)
	change(&v)
	return string(KeepUnknown(original, &v, encode(), decode))
}

// wantRewrite compares the result of rewrite with want. The order of members may differ, but no digit may.
func wantRewrite[T any](t *testing.T, name, stored string, change func(*T), want string) {
	t.Helper()
	parse := func(text string) (tree any) {
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if err := d.Decode(&tree); err != nil {
			t.Fatalf("%s: %s: %v", name, text, err)
		}
		return tree
	}
	if got := rewrite(t, stored, change); !gocmp.Equal(parse(got), parse(want)) {
		t.Errorf("%s: from %s\ngot  %s\nwant %s", name, stored, got, want)
	}
}

type (
	address struct{ City string }
	audit   struct {
		By string `json:",omitempty"`
	}
	Extra struct {
		Rank int `json:",omitempty"`
	}
	customer struct {
		audit
		*Extra
		N       int
		Note    string             `json:"note,omitempty"`
		Home    address            `json:",omitzero"`
		Work    *address           `json:",omitempty"`
		Sites   map[string]address `json:",omitempty"`
		Floors  map[int]*address   `json:",omitempty"`
		Any     any                `json:",omitempty"`
		Seen    time.Time          `json:",omitzero"`
		OldName struct{}           `json:"-"`
	}
)

// An unknown field stays with its object, and a known field follows the change.
func TestKeepUnknown_Objects(t *testing.T) {
	count := func(c *customer) { c.N++ }
	for _, c := range []struct {
		name, stored string
		change       func(*customer)
		want         string
	}{
		{"top level", `{"N":1,"x":{"y":[1,null]},"z":null}`, count, `{"N":2,"x":{"y":[1,null]},"z":null}`},
		{"large numbers", `{"x":9007199254740993,"y":1e400,"z":0.10}`, count, `{"N":1,"x":9007199254740993,"y":1e400,"z":0.10}`},
		{"white space", " {\n\"N\": 1, \"x\": \"<é>\"\n}\n", count, `{"N":2,"x":"<é>"}`},
		{"another case", `{"n":1,"NOTE":"a","home":{"city":"a","x":1}}`, count, `{"N":2,"note":"a","Home":{"City":"a","x":1}}`},
		{"omitempty", `{"N":1,"Note":"a","x":1}`, func(c *customer) { c.Note = "" }, `{"N":1,"x":1}`},
		{"embedded", `{"N":1,"By":"a","Rank":1,"x":1}`, func(c *customer) { c.By, c.Extra = "", nil }, `{"N":1,"x":1}`},
		{"nested", `{"Home":{"City":"a","x":1}}`, func(c *customer) { c.Home.City = "b" }, `{"N":0,"Home":{"City":"b","x":1}}`},
		{"omitted", `{"Home":{"x":1}}`, count, `{"N":1,"Home":{"x":1}}`},
		{"no longer omitted", `{"Home":{"x":1}}`, func(c *customer) { c.Home.City = "b" }, `{"N":0,"Home":{"City":"b","x":1}}`},
		{"pointer", `{"Work":{"City":"a","x":1}}`, func(c *customer) { c.Work.City = "b" }, `{"N":0,"Work":{"City":"b","x":1}}`},
		{"zero already", `{"Work":{"x":1}}`, count, `{"N":1,"Work":{"City":"","x":1}}`},
		{"nil pointer", `{"N":1,"Work":{"City":"a","x":1}}`, func(c *customer) { c.Work = nil }, `{"N":1}`},
		{"part becomes zero", `{"N":1,"Work":{"City":"a","x":1}}`, func(c *customer) { c.Work.City = "" }, `{"N":1,"Work":{"City":"","x":1}}`},
		{"becomes omitted", `{"Home":{"City":"a","x":1}}`, func(c *customer) { c.Home.City = "" }, `{"N":0,"Home":{"x":1}}`},
		{"omitted without unknown fields", `{"Home":{"City":"a"},"x":1}`, func(c *customer) { c.Home.City = "" }, `{"N":0,"x":1}`},
		{"omitted time", `{"Seen":"2020-01-01T00:00:00+00:00"}`, func(c *customer) { c.Seen = time.Time{} }, `{"N":0}`},
		{"becomes zero", `{"N":1,"x":1,"Home":{"x":1}}`, func(c *customer) { c.N-- }, `{"N":0,"x":1,"Home":{"x":1}}`},
		{
			"map", `{"Sites":{"a":{"City":"a","x":1},"A":{"City":"a","x":2},"b":{"x":3}}}`,
			func(c *customer) { c.Sites = map[string]address{"a": {"b"}, "A": {"a"}, "B": {"c"}} },
			`{"N":0,"Sites":{"a":{"City":"b","x":1},"A":{"City":"a","x":2},"B":{"City":"c"}}}`,
		},
		{
			"map with numbers", `{"Floors":{"-1":{"City":"a","x":1},"2":{"City":"a","x":2}}}`, func(c *customer) { *c.Floors[2] = address{} },
			`{"N":0,"Floors":{"-1":{"City":"a","x":1},"2":{"City":"","x":2}}}`,
		},
		{"interface", `{"Any":{"b":1, "a":2},"x":1}`, func(c *customer) { delete(c.Any.(map[string]any), "a") }, `{"N":0,"Any":{"b":1},"x":1}`},
		{"own encoding", `{"Seen":"2020-01-01T00:00:00+00:00","x":1}`, count, `{"N":1,"Seen":"2020-01-01T00:00:00Z","x":1}`},
		{"erased", `{"old_name":1,"OldName":2,"x":1}`, count, `{"N":1,"x":1}`},
		{"null", `null`, count, `{"N":1}`},
	} {
		wantRewrite(t, c.name, c.stored, c.change, c.want)
	}
}

// A token is an ID whose zero is encoded as "00", like that of a UUID.
type token [1]byte

func (k token) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, k[:]), nil }

func (k *token) UnmarshalText(text []byte) error {
	_, err := hex.Decode(k[:], text)
	return err
}

// A sealed value has its own encoding, so the types of its parts are unknown.
type sealed[T any] struct{ value T }

func (s sealed[T]) MarshalJSON() ([]byte, error)     { return json.Marshal(s.value) }
func (s *sealed[T]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &s.value) }

// A nested struct whose nonzero ID changes keeps nothing. No other change of an ID loses a field.
func TestKeepUnknown_IDs(t *testing.T) {
	type (
		card struct {
			ID   string
			Home address `json:",omitzero"`
		}
		tagged struct {
			ID int `json:"card_id,string"`
		}
		wallet struct {
			Card    card                      `json:",omitzero"`
			Spare   *card                     `json:",omitempty"`
			ByName  map[string]card           `json:",omitempty"`
			Tagged  *tagged                   `json:",omitempty"`
			List    []tagged                  `json:",omitempty"`
			Token   *struct{ ID token }       `json:",omitempty"`
			Pair    *struct{ ID point }       `json:",omitempty"`
			Prices  map[string]point          `json:",omitempty"`
			Sealed  *sealed[struct{ C card }] `json:",omitempty"`
			Ordered *sealed[map[string]point] `json:",omitempty"`
		}
	)
	for _, c := range []struct {
		name, stored string
		change       func(*wallet)
		want         string
	}{
		{"replaced", `{"Card":{"ID":"a","x":1,"Home":{"x":1}},"y":1}`, func(w *wallet) { w.Card.ID = "b" }, `{"Card":{"ID":"b"},"y":1}`},
		{"edited", `{"Card":{"ID":"a","x":1}}`, func(w *wallet) { w.Card.Home.City = "b" }, `{"Card":{"ID":"a","Home":{"City":"b"},"x":1}}`},
		{"cleared", `{"Card":{"ID":"a","x":1}}`, func(w *wallet) { w.Card = card{} }, `{}`},
		{"first ID", `{"Card":{"x":1}}`, func(w *wallet) { w.Card.ID = "a" }, `{"Card":{"ID":"a","x":1}}`},
		{"pointer", `{"Spare":{"id":"a","x":1}}`, func(w *wallet) { w.Spare = &card{ID: "b"} }, `{"Spare":{"ID":"b"}}`},
		{"entry", `{"ByName":{"k":{"ID":"a","x":1}}}`, func(w *wallet) { w.ByName["k"] = card{ID: "b"} }, `{"ByName":{"k":{"ID":"b"}}}`},
		{"tag", `{"Tagged":{"card_id":"1","x":1}}`, func(w *wallet) { w.Tagged.ID++ }, `{"Tagged":{"card_id":"2"}}`},
		{"first ID with a tag", `{"Tagged":{"card_id":"0","x":1}}`, func(w *wallet) { w.Tagged.ID++ }, `{"Tagged":{"card_id":"1","x":1}}`},
		{"element", `{"List":[{"card_id":"1","x":1}]}`, func(w *wallet) { w.List = []tagged{{2}, {1}} }, `{"List":[{"card_id":"2"},{"card_id":"1","x":1}]}`},
		{"token", `{"Token":{"ID":"01","x":1}}`, func(w *wallet) { w.Token.ID[0]++ }, `{"Token":{"ID":"02"}}`},
		{"first token", `{"Token":{"ID":"00","x":1}}`, func(w *wallet) { w.Token.ID[0]++ }, `{"Token":{"ID":"01","x":1}}`},
		{"struct as ID", `{"Pair":{"ID":{"N":1},"x":1}}`, func(w *wallet) { w.Pair.ID.N++ }, `{"Pair":{"ID":{"N":2}}}`},
		{"key of a map", `{"Prices":{"ID":{"N":1,"x":1}}}`, func(w *wallet) { w.Prices["ID"] = point{2} }, `{"Prices":{"ID":{"N":2,"x":1}}}`},
		{"own encoding", `{"Sealed":{"C":{"ID":"a","x":1},"y":1}}`, func(w *wallet) { w.Sealed.value.C.ID = "b" }, `{"Sealed":{"C":{"ID":"b"},"y":1}}`},
		{"key in an own encoding", `{"Ordered":{"ID":{"N":1,"x":1}}}`, func(w *wallet) { w.Ordered.value["ID"] = point{2} }, `{"Ordered":{"ID":{"N":2,"x":1}}}`},
	} {
		wantRewrite(t, c.name, c.stored, c.change, c.want)
	}
	wantRewrite(t, "whole value", `{"ID":"a","x":1}`, func(c *card) { c.ID = "b" }, `{"ID":"b","x":1}`)
}

// The manual's recipe drops a field whose Go name is the stored name, apart from case and punctuation.
func TestKeepUnknown_Dropped(t *testing.T) {
	type user struct {
		N     int
		CCPan struct{} `json:"-"`
	}
	wantRewrite(t, "recipe", `{"N":1,"cc_pan":"4111","x":1}`, func(u *user) { u.N++ }, `{"N":2,"x":1}`)
}

type (
	item struct {
		SKU string
		N   int
	}
	ticket struct {
		State string
		ID    int
	}
	point struct{ N int }
)

// An unknown field follows its element through a slice, and never reaches another element.
func TestKeepUnknown_Slices(t *testing.T) {
	const (
		a, b   = `{"SKU":"a","N":1,"x":"of a"}`, `{"SKU":"b","N":1,"x":"of b"}`
		twin   = `{"SKU":"a","N":1,"x":"of the twin"}`
		plainA = `{"SKU":"a","N":1}`
	)
	// fresh stands for a string from a request. Go shares the memory of those with one byte.
	fresh := func(text string) string { return string([]byte(text)) }
	list := func(elements ...string) string { return "[" + strings.Join(elements, ",") + "]" }
	for _, c := range []struct {
		name, stored string
		change       func([]item) []item
		want         string
	}{
		{"append", list(a), func(s []item) []item { return append(s, item{"c", 1}) }, list(a, `{"SKU":"c","N":1}`)},
		{"append a copy", list(a), func(s []item) []item { return append(s, s[0]) }, list(a, plainA)},
		{"insert an equal one", list(a), func(s []item) []item { return slices.Insert(s, 0, item{fresh("a"), 1}) }, list(plainA, a)},
		{"delete", list(a, b), func(s []item) []item { return slices.Delete(s, 0, 1) }, list(b)},
		{"delete a twin", list(a, twin), func(s []item) []item { return s[1:] }, list(twin)},
		{"edit", list(a, b), func(s []item) []item { s[1].N++; return s }, list(a, `{"SKU":"b","N":2,"x":"of b"}`)},
		{"edit and move", list(a, b), func(s []item) []item { s[1].N++; slices.Reverse(s); return s }, list(`{"SKU":"b","N":2,"x":"of b"}`, a)},
		{"replace", list(a, b), func(s []item) []item { s[0] = item{"c", 1}; return s }, list(`{"SKU":"c","N":1}`, b)},
		{"replace by a namesake", list(a), func(s []item) []item { s[0] = item{fresh("a"), 2}; return s }, list(`{"SKU":"a","N":2}`)},
		{"edit a copy", list(a), func(s []item) []item { return []item{{s[0].SKU, 2}, s[0]} }, list(`{"SKU":"a","N":2}`, a)},
		{"rebuild", list(a, b), func([]item) []item { return []item{{"b", 1}, {"a", 1}} }, list(b, a)},
		{"rebuild one of two twins", list(a, twin), func([]item) []item { return []item{{"a", 1}} }, list(plainA)},
		{"empty", list(a), func(s []item) []item { return s[:0] }, list()},
	} {
		wantRewrite(t, c.name, c.stored, func(s *[]item) { *s = c.change(*s) }, c.want)
	}
	wantRewrite(t, "ID", `[{"State":"open","id":1,"x":1},{"State":"open","id":2,"x":2}]`,
		func(s *[]ticket) { *s = []ticket{{(*s)[0].State, 3}, {"done", 2}} }, `[{"State":"open","ID":3},{"State":"done","ID":2,"x":2}]`)
	wantRewrite(t, "numbers", `[{"N":1,"x":1},{"N":2,"x":2}]`, func(s *[]point) { *s = append((*s)[1:], point{3}) }, `[{"N":2,"x":2},{"N":3}]`)
	wantRewrite(t, "pointers", `[{"N":1,"x":1},{"N":2,"x":2}]`, func(s *[]*point) { (*s)[0].N = 5; (*s)[1] = &point{6} }, `[{"N":5,"x":1},{"N":6}]`)
	wantRewrite(t, "another slice", `{"open":[`+a+`],"done":[`+b+`]}`,
		func(m *map[string][]item) { (*m)["done"] = (*m)["open"] }, `{"open":[`+a+`],"done":[`+plainA+`]}`)
	wantRewrite(t, "sorted by the decoder", list(b, a), func(*sortedItems) {}, list(plainA, `{"SKU":"b","N":1}`))
}

type sortedItems []item

func (s *sortedItems) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*[]item)(s))
	slices.SortFunc(*s, func(a, b item) int { return cmp.Compare(a.SKU, b.SKU) })
	return err
}

// plan follows the manual's recipe for a default.
type plan struct{ Price, Seats int }

func (p *plan) UnmarshalJSON(data []byte) error {
	type plain plan
	*p = plan{Seats: 1}
	return json.Unmarshal(data, (*plain)(p))
}

// converted reads a former name, which is no field of the type.
type converted struct{ Cents, N int }

func (c *converted) UnmarshalJSON(data []byte) error {
	var stored struct{ Cents, Price, N int }
	err := json.Unmarshal(data, &stored)
	*c = converted{cmp.Or(stored.Cents, stored.Price), stored.N}
	return err
}

// A type with its own decoder keeps the fields that it ignores, but no field that would undo the change.
func TestKeepUnknown_OwnDecoder(t *testing.T) {
	wantRewrite(t, "default", `{"Price":1,"x":1}`, func(p *plan) { p.Price++ }, `{"Price":2,"Seats":1,"x":1}`)
	wantRewrite(t, "default of an element", `[{"Price":1,"x":1}]`, func(p *[]plan) { *p = append(*p, plan{}) },
		`[{"Price":1,"Seats":1,"x":1},{"Price":0,"Seats":0}]`)
	wantRewrite(t, "former name", `{"Price":5,"N":1,"x":1}`, func(c *converted) { c.Cents = 0 }, `{"Cents":0,"N":1,"x":1}`)
}

// Whatever is stored, the result reads like the changed value.
func FuzzKeepUnknown(f *testing.F) {
	type value struct {
		customer
		Items []item
		Grid  [][2]*point
	}
	f.Add(`{"x":1,"Home":{"x":1},"Sites":{"a":{"x":1}},"Items":[{"SKU":"a","x":1},{}],"Grid":[[{"x":1},null],[]],"Any":[{"id":1}, 2]}`)
	f.Fuzz(func(t *testing.T, stored string) {
		want, err := Decode[value](nil, []byte(stored))
		if _, encodeErr := json.Marshal(&want); err != nil || encodeErr != nil {
			return
		}
		change := func(v *value) {
			v.N++
			slices.Reverse(v.Items)
		}
		change(&want)
		got, err := Decode[value](nil, []byte(rewrite(t, stored, change)))
		gotText, _ := json.Marshal(&got)
		wantText, _ := json.Marshal(&want)
		if err != nil || !bytes.Equal(gotText, wantText) {
			t.Errorf("got %s, %v, want %s", gotText, err, wantText)
		}
	})
}

// A value that this release has written costs nothing.
func TestKeepUnknown_NoAllocations(t *testing.T) {
	v, data := &item{"a", 1}, []byte(`{"SKU":"a","N":1}`)
	if got := testing.AllocsPerRun(10, func() { KeepUnknown(NewOriginal(data, data, v), v, data, nil) }); got != 0 {
		t.Errorf("got %v allocations, want 0", got)
	}
}

func BenchmarkKeepUnknown(b *testing.B) {
	for name, format := range map[string]string{"Same": `{"SKU":"sku-%d","N":1}`, "Older": `{"SKU":"sku-%d"}`, "Newer": `{"SKU":"sku-%d","N":1,"x":1}`} {
		var elements []string
		for i := range 100 {
			elements = append(elements, fmt.Sprintf(format, i))
		}
		stored := "[" + strings.Join(elements, ",") + "]"
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				rewrite(b, stored, func(s *[]item) { (*s)[0].N++ })
			}
		})
	}
}

// The tag omitzero omits an array whose elements are zero. Those elements keep their unknown fields like any others.
func TestKeepUnknown_ZeroArray(t *testing.T) {
	type route struct {
		Ends [2]point `json:",omitzero"`
		Name string   `json:",omitempty"`
	}
	const zero = `{"Ends":[{"N":0,"x":1},{"N":0,"x":2}]`
	wantRewrite(t, "stays zero", zero+"}", func(r *route) { r.Name = "a" }, zero+`,"Name":"a"}`)
	wantRewrite(t, "nothing to keep", `{"Ends":[{"N":1},{"N":0}],"y":1}`, func(r *route) { r.Ends[0].N = 0 }, `{"y":1}`)
}

// A struct with defaults stays zero under omitzero while it keeps its unknown fields.
func TestKeepUnknown_ZeroWithDefaults(t *testing.T) {
	type account struct {
		N    int
		Plan plan `json:",omitzero"`
	}
	const zero = `"Plan":{"Price":0,"Seats":0,"x":1}`
	wantRewrite(t, "becomes zero", `{"Plan":{"Price":5,"Seats":2,"x":1}}`, func(a *account) { a.Plan = plan{} }, `{"N":0,`+zero+`}`)
	wantRewrite(t, "stays zero", `{`+zero+`}`, func(a *account) { a.N++ }, `{"N":1,`+zero+`}`)
	wantRewrite(t, "nothing to keep", `{"Plan":{"Price":5},"y":1}`, func(a *account) { a.Plan = plan{} }, `{"N":0,"y":1}`)
}

// A tier has no name for zero.
type tier int

func (t tier) MarshalText() ([]byte, error) { return []byte([]string{"gold"}[t-1]), nil }

func (t *tier) UnmarshalText([]byte) error {
	*t = 1
	return nil
}

// tiered has its own decoder, but no defaults.
type tiered struct{ Tier tier }

func (v *tiered) UnmarshalJSON(data []byte) error {
	type plain tiered
	return json.Unmarshal(data, (*plain)(v))
}

// A struct without defaults needs no explicit zeros, which its fields may be unable to encode.
func TestKeepUnknown_ZeroWithoutEncoding(t *testing.T) {
	type account struct {
		Plan tiered `json:",omitzero"`
	}
	wantRewrite(t, "becomes zero", `{"Plan":{"Tier":"gold","x":1}}`, func(a *account) { a.Plan = tiered{} }, `{"Plan":{"x":1}}`)
}
