package codec

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"slices"
)

// exactDigits is how many decimal digits a float64 always keeps.
const exactDigits = 15

// Check returns an error if data, the JSON encoding of *v, does not decode to that value.
func Check[T any](v *T, data []byte) error {
	if err := CheckStrings(v, data); err != nil {
		return err
	}
	return CheckRounding[T](data)
}

// CheckRounding is the part of Check that concerns numbers.
func CheckRounding[T any](data []byte) error {
	if mayRound[T](data) {
		return compareNumbers[T](data)
	}
	return nil
}

// CheckNumbers returns an error if decoding data, which any program may have written, into a T rounds a
// number in an interface.
func CheckNumbers[T any](data []byte) error {
	if mayRound[T](data) {
		if known, err := recode[T](data, true); err == nil { // This drops the fields that T ignores.
			return compareNumbers[T](known)
		}
	}
	return nil
}

func mayRound[T any](data []byte) bool {
	return hasLongNumber(data) && shapeOf(reflect.TypeFor[T]()).hasInterface
}

func compareNumbers[T any](data []byte) error {
	again, err := recode[T](data, false)
	if err != nil || bytes.Equal(data, again) { // A value that cannot be decoded is reported by its reader.
		return nil
	}
	if before, after := numbersIn(data), numbersIn(again); len(before) == len(after) && !slices.Equal(before, after) {
		return errors.New("JSON would round a number in an interface value to a float64: use a concrete type such as int64, or a string")
	}
	return nil
}

// recode decodes data into a T, and encodes the result.
func recode[T any](data []byte, exactNumbers bool) ([]byte, error) {
	d, v := json.NewDecoder(bytes.NewReader(data)), new(T)
	if exactNumbers {
		d.UseNumber()
	}
	if err := d.Decode(v); err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func hasLongNumber(data []byte) bool {
	digits := 0
	for _, b := range data {
		if '0' <= b && b <= '9' {
			digits++
			if digits > exactDigits {
				return true
			}
		} else if b != '.' {
			digits = 0
		}
	}
	return false
}

// numbersIn returns the numbers of a JSON text, sorted and in a form that ignores their notation.
func numbersIn(data []byte) (all []string) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		if number, ok := token.(json.Number); ok {
			if f, ok := new(big.Float).SetPrec(1024).SetString(string(number)); ok {
				all = append(all, f.Text('p', 0))
			}
		}
	}
	slices.Sort(all)
	return all
}
