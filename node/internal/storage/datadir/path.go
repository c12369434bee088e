package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"unicode"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/oarlock/oarlock/node/internal/base"
)

var (
	// variable matches $NAME, ${NAME}, $(NAME) and %NAME%.
	variable = regexp.MustCompile(`\$[A-Za-z_]\w*|\$\{[A-Za-z_]\w*\}|\$\([A-Za-z_]\w*\)|%[A-Za-z_]\w*%`)
	scheme   = regexp.MustCompile(`^[A-Za-z][\w+.-]+://`)
	drive    = regexp.MustCompile(`^[A-Za-z]:\\`)
)

// resolve returns the absolute path of the directory that Config.Dir names.
//
// Flags and configuration files deliver text that no shell has processed, so resolve expands it.
// Release 0.1.0 took the text literally. A directory or parent with the literal name therefore
// takes precedence, unless only the expanded path holds a node.
func resolve(disk vfs.FS, typed string) (string, error) {
	exists := func(elem ...string) bool {
		_, err := disk.Stat(disk.PathJoin(elem...))
		return err == nil || errors.Is(err, fs.ErrPermission) // Open reports the permission error.
	}
	path, err := expand(typed)
	if path != typed && typed != "" && isLiteral(typed, exists) {
		if err != nil || exists(typed, IdentityFile) || !exists(path, IdentityFile) {
			path, err = typed, nil
		}
	}
	if err == nil {
		path, err = absolute(path)
	}
	if err != nil {
		return "", fmt.Errorf("%w: Config.Dir = %s: %w", base.ErrInvalid, base.QuoteSetting(typed), err)
	}
	return path, nil
}

// expand removes surrounding whitespace and quotes, and replaces a leading ~ and environment
// variables. It rejects text whose meaning is unclear.
func expand(typed string) (string, error) {
	path := base.Unquote(typed)
	switch {
	case path == "":
		return "", errors.New("the path is blank")
	case strings.ContainsFunc(path, unicode.IsControl):
		return "", errors.New("the path contains a control character: check its backslashes and line breaks")
	case scheme.MatchString(path):
		return "", errors.New("use a path on a local disk, not a URL")
	case runtime.GOOS != "windows" && drive.MatchString(path):
		return "", errors.New("this is a Windows path: use a path of this system")
	case strings.Contains("/"+filepath.ToSlash(variable.ReplaceAllString(path, "_")), "/${"):
		return "", errors.New("only variables of the form ${NAME} are expanded")
	}
	home := ""
	if rest, ok := strings.CutPrefix(path, "~"); ok {
		if rest != "" && !os.IsPathSeparator(rest[0]) {
			return "", errors.New("~user is not expanded: use the full path")
		}
		var err error
		home, err = os.UserHomeDir()
		if err != nil {
			return "", err
		}
		path = rest
	}
	path, err := expandVariables(path)
	return home + path, err
}

// expandVariables replaces the variables that are set. An unset variable is an error at the start of
// a path element, and literal text elsewhere.
func expandVariables(path string) (string, error) {
	_, notEncoded := url.PathUnescape(path)
	var out strings.Builder
	done := 0
	for _, m := range variable.FindAllStringIndex(path, -1) {
		name := strings.Trim(path[m[0]:m[1]], "${}()%")
		switch value := os.Getenv(name); {
		case value != "":
			out.WriteString(path[done:m[0]] + value)
			done = m[1]
		case path[m[0]] == '%' && notEncoded == nil: // This is percent-encoding, such as %C3%A9.
		case m[0] == 0 || os.IsPathSeparator(path[m[0]-1]):
			return "", fmt.Errorf("the environment variable %s is not set: "+
				"set it, or create the directory first if that is its literal name", name)
		}
	}
	return out.String() + path[done:], nil
}

// absolute makes path independent of the working directory. Unlike filepath.Abs, it agrees with
// the operating system about ".." when $PWD contains a symbolic link.
func absolute(path string) (string, error) {
	switch {
	case os.IsPathSeparator(path[0]):
		return filepath.Clean(path), nil
	case filepath.VolumeName(path) != "":
		return filepath.Abs(path)
	}
	wd, err := os.Getwd()
	if err == nil {
		wd, err = filepath.EvalSymlinks(wd)
	}
	if err != nil {
		return "", fmt.Errorf("find the working directory: %w", err)
	}
	return filepath.Join(wd, path), nil
}

// RaftPath returns the path of dragonboat's directory.
func (d *Dir) RaftPath() string { return d.raftDir }
