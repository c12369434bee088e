package codec

import (
	"bytes"
	"encoding/json"
	"strings"
)

// CheckRenamed returns an error if a field seems to have been renamed since data was written. That is so
// if data has a field that T lacks, and the decoded value *v has a field that data lacks. Fields that were
// only added or only removed pass, and so does the data of a codec that does not write JSON.
func CheckRenamed[T any](c Codec, v *T, data []byte) error {
	if !json.Valid(data) {
		return nil
	}
	strict := json.NewDecoder(bytes.NewReader(data))
	strict.DisallowUnknownFields()
	unknown := strict.Decode(new(T))
	if unknown == nil {
		return nil
	}
	again, _ := Marshal(c, v) // A write reports this error.
	before, after := fieldsIn(data), fieldsIn(again)
	if exceeds(before, after) && (exceeds(after, before) || len(after) == 0) { // The encoding may omit empty fields.
		return unknown
	}
	return nil
}

// exceeds reports whether a has a path that b lacks.
func exceeds(a, b map[string]bool) bool {
	for path := range a {
		if !b[path] {
			return true
		}
	}
	return false
}

// fieldsIn returns the paths of the fields in a JSON text. The decoder ignores their case.
func fieldsIn(data []byte) map[string]bool {
	var tree any
	_ = json.Unmarshal(data, &tree) // Invalid text has no fields.
	paths := map[string]bool{}
	addFields(paths, "", tree)
	return paths
}

func addFields(paths map[string]bool, path string, tree any) {
	switch tree := tree.(type) {
	case map[string]any:
		for name, value := range tree {
			inner := path + "." + strings.ToLower(name)
			paths[inner] = true
			addFields(paths, inner, value)
		}
	case []any:
		for _, value := range tree {
			addFields(paths, path, value)
		}
	}
}
