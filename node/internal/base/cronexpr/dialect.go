package cronexpr

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// checkNotation refuses text that is not a bare cron expression.
func checkNotation(text string) error {
	for _, r := range text {
		printableASCII := r <= unicode.MaxASCII && unicode.IsPrint(r)
		micro := r == 'µ' || r == 'μ' // as in "µs"
		if !printableASCII && !micro {
			return fmt.Errorf("the character %#U is not allowed; retype the expression in ASCII", r)
		}
	}
	lower := strings.ToLower(text)
	words := strings.Fields(lower)
	switch {
	case text == "":
		return errors.New(`the expression is empty; use five fields, such as "30 2 * * *"`)
	case strings.Contains(words[0], "tz="):
		return errors.New("pass the time zone as the location, not in the expression")
	case strings.ContainsAny(text[:1], "\"'`"):
		return errors.New("remove the quotes")
	case text[0] == '#':
		return errors.New("the line is a comment")
	case strings.HasPrefix(lower, "cron("):
		return errors.New("cron(...) is the AWS dialect; use its first five fields, with names for the days of the week")
	case strings.HasPrefix(lower, "rate("):
		return errors.New(`rate(...) is the AWS dialect; use an interval such as "@every 5m"`)
	case text[0] == '@':
	case len(words) < 5 && (strings.ContainsAny(text, ":=") || strings.Contains(text, "*-")):
		return errors.New(`times of day and systemd calendar events are not supported; write 02:30 as "30 2 * * *"`)
	case len(words) == 1:
		if _, err := expandDescriptor([]string{"@" + lower}); err == nil {
			return fmt.Errorf("use %q", "@"+lower)
		}
	}
	return nil
}

// checkLayout makes sure that the words are five fields, six with seconds first, or the seven of
// Quartz. A word in the wrong position would often be valid there, and silently mean another unit.
func checkLayout(words []string) error {
	for i, word := range words {
		switch {
		case i >= 5 && isTrailer(word):
			return fmt.Errorf("%q is not a day of the week; remove any user name, command, comment or time zone", word)
		case i > 0 && isSplit(words[i-1], word):
			return fmt.Errorf("the space in %q starts a new field; write lists, ranges and steps without spaces", words[i-1]+" "+word)
		case strings.Contains(word, ".."):
			return fmt.Errorf("%q is a systemd range; use %q", word, strings.ReplaceAll(word, "..", "-"))
		}
	}
	n, last := len(words), words[len(words)-1]
	// AWS and Quartz require a "?" in one of the two fields for days.
	likeAWS := n == 6 && (words[2] == "?" || words[4] == "?")
	likeQuartz := n == 7 && (words[3] == "?" || words[5] == "?")
	switch {
	case likeAWS && (last[0] == '*' || isYear(last)):
		remedy := fmt.Sprintf("use %q", strings.Join(words[:5], " "))
		if day, _, _ := strings.Cut(words[4], "#"); strings.ContainsAny(day, "1234567") {
			remedy = "leave out the year, and name the days of the week, because AWS counts Sunday as 1"
		}
		return fmt.Errorf("this is the AWS dialect, which ends with a year, but six fields begin with seconds here; %s", remedy)
	case n > 5 && isYear(last):
		return fmt.Errorf("a schedule cannot be limited to the year %q; leave out that field", last)
	case n == 5, n == 6, likeQuartz && last == "*":
		return nil
	default:
		return fmt.Errorf("expected 5 fields (minute, hour, day of month, month, day of week) or 6 with seconds first, found %d", n)
	}
}

// isTrailer reports whether a word is the rest of a crontab line rather than a last field.
func isTrailer(word string) bool {
	word = strings.ToUpper(word)
	_, named := dayOfWeek.lookUp(word[:min(3, len(word))])
	return !named && word != "L" && word != "H" && !strings.ContainsAny(word[:1], "0123456789*?,+-")
}

// isSplit reports whether two words seem to be one field with a space inside. A comma beside a
// wildcard does not count, because nobody puts a wildcard in a list.
func isSplit(left, right string) bool {
	joint := left[len(left)-1:] + right[:1]
	wildcard := left == "*" || left == "?" || right == "*" || right == "?"
	return strings.ContainsAny(joint, "-/") || strings.Contains(joint, ",") && !wildcard
}

func isYear(word string) bool {
	year, err := strconv.Atoi(word[:min(4, len(word))])
	return err == nil && year >= 1970
}

// checkMeaning looks for parsed fields that cron programs read in different ways. count is the
// number of fields that were written.
func (e *Expr) checkMeaning(count int) error {
	// Quartz requires the "?" and counts from Sunday as 1. Spring allows it and counts from Monday.
	w := &e.weekday
	mayBeQuartz := count > 5 && e.day.text == "?"
	numberingMatters := w.numbered && !w.zero && !w.full()
	if mayBeQuartz && numberingMatters {
		problem := fmt.Sprintf("day of week %q is ambiguous, because 1 is Sunday in Quartz and Monday here; "+
			"use names, such as MON-FRI, FRIL or MON#2", w.text)
		if count == 7 || slices.ContainsFunc(e.fields(), func(f *field) bool { return f.extended }) {
			return errors.New(problem)
		}
		e.Warnings = append(e.Warnings, problem)
	}
	if e.eitherDay() && (e.day.text[0] == '*' || e.weekday.text[0] == '*') {
		e.Warnings = append(e.Warnings, fmt.Sprintf(
			"a date is due if it matches %q or %q, but Vixie cron would require both", e.day.text, e.weekday.text))
	}
	for _, f := range e.fields() {
		if f.unit != dayOfMonth && f.unit != dayOfWeek && strings.Contains(f.text, "?") {
			e.Warnings = append(e.Warnings, fmt.Sprintf(`"?" means every %v, but some cron programs would choose one`, f.unit))
		}
		if slices.Contains(strings.Split(f.text, ","), "") {
			e.Warnings = append(e.Warnings, fmt.Sprintf("%v %q has an empty item, which is ignored", f.unit, f.text))
		}
	}
	return nil
}
