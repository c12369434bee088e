package settings

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/spf13/pflag"

	"github.com/oarlock/oarlock/node/internal/base"
)

// Check refuses a control character inside a setting, whose value is the given one, or else that of its
// variable. Call it before the value is used: an environment file with the wrong line ends puts all later
// lines into one value, and any error about that value would print their secrets.
func Check(f *pflag.Flag, value string) error {
	source := "--" + f.Name
	if value == "" {
		source = variableOf(f.Name)
		value = Variable(f.Name)
	}
	joined := base.Unquote(value)
	// A list may have several lines, if each is evidently part of the list.
	if f.Name == "url" || f.Name == "join" {
		joined = regexp.MustCompile(`\s+["']?(\w+://|[\w.:%[\]-]+:\d+\b|["'\]]+$)`).ReplaceAllString(joined, ",")
	} else if f.Value != nil && f.Value.Type() == "list" {
		joined = regexp.MustCompile(`,([ \t]|\r?\n)+`).ReplaceAllString(joined, ",")
	}
	if base.HasControl(joined) {
		return controlError(source)
	}
	return nil
}

// CheckParseError replaces an error of pflag that would print what follows a control character.
func CheckParseError(err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok && base.HasControl(invalid.GetValue()) {
		return controlError("--" + invalid.GetFlag().Name)
	}
	return err
}

// controlError has no part of the value, because a URL may contain a password.
func controlError(source string) error {
	return fmt.Errorf("%s has a control character: check the line ends of the file that sets it", source)
}
