package settings

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/compat/testenv"
)

func TestMain(m *testing.M) { testenv.Isolated{M: m}.Run() }

// endless is an input that repeats one byte for ever.
type endless byte

func (e endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(e)
	}
	return len(b), nil
}

// An input that cannot be what it is given for is refused without being read to its end.
func TestInput_Refusals(t *testing.T) {
	token := func(in *Input) error { _, err := in.ReadToken(StandardStream); return err }
	text := func(in *Input) error { _, err := in.ReadText(StandardStream); return err }
	for name, c := range map[string]struct {
		read  func(*Input) error
		input io.Reader
		want  string
	}{
		"HugeToken":       {token, io.LimitReader(endless('a'), 50<<20), "standard input has more than 65536 bytes"},
		"EndlessToken":    {token, endless('a'), "more than 65536 bytes"},
		"EndlessZeros":    {text, endless(0), "zero bytes"},
		"UTF16WithoutBOM": {text, strings.NewReader("{\x00}\x00"), "UTF-16 with a byte order mark"},
		"UTF32":           {token, strings.NewReader("\xff\xfe\x00\x00a\x00\x00\x00"), "neither UTF-8 nor UTF-16"},
	} {
		err := c.read(&Input{Stdin: func() (io.Reader, error) { return c.input, nil }})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

// Certificates need a server name, and the error names the flag.
func TestJoin_ServerName(t *testing.T) {
	var j Join
	j.Define("off")
	if err := j.Set.Parse([]string{"--tls-cert-file=crt", "--tls-key-file=key", "--tls-ca-file=ca"}); err != nil {
		t.Fatal(err)
	}
	config, err := j.Load(&Input{})
	if err != nil {
		t.Fatal(err)
	}
	_, err = node.Open(t.Context(), config)
	if !errors.Is(err, node.ErrInvalid) || !strings.Contains(j.Explain(err).Error(), "give --tls-server-name") {
		t.Errorf("got %v, want ErrInvalid that asks for --tls-server-name", err)
	}
}
