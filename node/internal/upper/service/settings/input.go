// Package settings reads the flags, environment variables and files that configure a node. The
// oarlock command and package app share it.
package settings

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/transport/secure"
)

// StandardStream is the file argument that stands for standard input or output.
const StandardStream = "-"

// maxTokenFile is far above the size of any token, which must fit into an HTTP header.
const maxTokenFile = 64 << 10

var errEncoding = errors.New("the text is neither UTF-8 nor UTF-16 with a byte order mark")

// Input reads the files that a command line names.
type Input struct {
	// Stdin returns the standard input, or an error if another argument has taken it.
	Stdin func() (io.Reader, error)
}

// ReadText returns a text file of any size as UTF-8. It accepts UTF-8, and UTF-16 with a byte order
// mark. Other encodings cannot be told apart, so they are refused.
func (in *Input) ReadText(path string) ([]byte, error) { return in.readText(path, math.MaxInt-1) }

func (in *Input) readText(path string, limit int) ([]byte, error) {
	file, err := in.open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	r := bufio.NewReader(io.LimitReader(file, int64(limit)+1))
	// No text has a zero byte. Checking the beginning first refuses a device such as /dev/zero, which never ends.
	head, err := r.Peek(r.Size())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if bytes.ContainsRune(secure.DecodeText(head), 0) {
		return nil, fmt.Errorf("%s has zero bytes: %w", InputName(path), errEncoding)
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	if len(b) > limit {
		return nil, fmt.Errorf("%s has more than %d bytes", InputName(path), limit)
	}
	b = secure.DecodeText(b)
	number := 0
	for line := range bytes.Lines(b) {
		number++
		if !utf8.Valid(line) {
			return nil, fmt.Errorf("%s, line %d: %w", InputName(path), number, errEncoding)
		}
	}
	return b, nil
}

func (in *Input) open(path string) (io.ReadCloser, error) {
	if path != StandardStream {
		return os.Open(path)
	}
	stdin, err := in.Stdin()
	return io.NopCloser(stdin), err
}

// ReadToken returns the admin token in a file, or in OARLOCK_TOKEN if path is empty.
func (in *Input) ReadToken(path string) (string, error) {
	if path == "" {
		return Variable("token"), nil
	}
	b, err := in.readText(path, maxTokenFile)
	token := strings.TrimSpace(string(b))
	if !printable.Is(token) {
		return "", fmt.Errorf("%s has a line break or an invisible character inside the token: it must hold one token and nothing else", InputName(path))
	}
	return token, err
}

func (in *Input) readSecret(path string) ([]byte, error) {
	switch path {
	case "":
		return nil, errors.New("the path is empty")
	case StandardStream:
		if _, err := in.Stdin(); err != nil {
			return nil, err
		}
		path = os.Stdin.Name()
	}
	return node.ReadSecret(path)
}

// InputName names a file argument in a message.
func InputName(path string) string {
	if path == StandardStream {
		return "standard input"
	}
	return path
}

// CheckDir refuses a dash for a directory, which usually means that two arguments are swapped.
func CheckDir(dir string) error {
	if dir == StandardStream {
		return errors.New("DIR must be a directory, but - stands for standard input or output: check the order of the arguments")
	}
	return nil
}
