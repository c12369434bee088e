package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/oarlock/oarlock/node/admin"
	"github.com/oarlock/oarlock/node/internal/upper/service/settings"
)

// An exportFile is an export that other tools may have rewritten. An import does not use the dates of
// jobs, so any form is accepted.
type exportFile struct {
	export
	Jobs []struct {
		admin.Job
		Completed json.RawMessage `json:"completed"`
	} `json:"jobs"`
}

func (r *run) readExport(path string) (export, error) {
	b, err := r.input().ReadText(path)
	if err != nil {
		return export{}, err
	}
	x, err := decodeExport(b)
	if err != nil {
		return x, fmt.Errorf("%s is not a complete export: %w", settings.InputName(path), err)
	}
	if x.Version != exportVersion || x.Shards < 1 {
		return x, fmt.Errorf("%s is not an export of version %d", settings.InputName(path), exportVersion)
	}
	strict := json.NewDecoder(bytes.NewReader(b))
	strict.DisallowUnknownFields()
	if err := strict.Decode(&exportFile{}); err != nil {
		r.log.line("Warning: the import ignores a field that may be misspelled: %v.", err.Error())
	}
	return x, nil
}

func decodeExport(b []byte) (export, error) {
	var file exportFile
	if err := json.Unmarshal(b, &file); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			err = fmt.Errorf("line %d: %w", 1+bytes.Count(b[:max(syntax.Offset-1, 0)], []byte("\n")), err)
		}
		return export{}, err
	}
	x := file.export
	for _, record := range x.Records {
		if record.Value == nil { // Every release exports an empty value as "".
			return x, fmt.Errorf(`record %q has no "value": write "" for an empty value`, string(record.Key))
		}
	}
	for _, j := range file.Jobs {
		if j.Result == "" && j.ResultSize > 0 {
			return x, fmt.Errorf(`job %q has no "result", although its "result_size" is %d`, string(j.Name), j.ResultSize)
		}
		x.Jobs = append(x.Jobs, j.Job)
	}
	return x, nil
}
