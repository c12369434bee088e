// Package settings reads the flags, environment variables and files that configure a node. The
// oarlock command and package app share it.
package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/internal/base/printable"
	"github.com/oarlock/oarlock/transport/secure"
)

// StandardStream is the file argument that stands for standard input or output.
const StandardStream = "-"

// Input reads the files that a command line names.
type Input struct {
	// Stdin returns the standard input, or an error if another argument has taken it.
	Stdin func() (io.Reader, error)
}

// ReadText returns a text file as UTF-8. Other encodings than those of Unicode cannot be told apart,
// so they are refused.
func (in *Input) ReadText(path string) ([]byte, error) {
	b, err := in.read(path)
	if err != nil {
		return nil, err
	}
	b = secure.DecodeText(b)
	number := 0
	for line := range bytes.Lines(b) {
		number++
		if !utf8.Valid(line) {
			return nil, fmt.Errorf("%s, line %d: the text is neither UTF-8 nor UTF-16", InputName(path), number)
		}
	}
	return b, nil
}

func (in *Input) read(path string) ([]byte, error) {
	if path != StandardStream {
		return os.ReadFile(path)
	}
	stdin, err := in.Stdin()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(stdin)
}

// ReadToken returns the admin token in a file, or in OARLOCK_TOKEN if path is empty.
func (in *Input) ReadToken(path string) (string, error) {
	if path == "" {
		return Variable("token"), nil
	}
	b, err := in.ReadText(path)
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
