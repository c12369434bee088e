package fsm

import (
	"testing"

	"github.com/oarlock/oarlock/fsm/internal/command"
)

// The exported limits are the limits that validation enforces.
func TestLimits_MatchValidation(t *testing.T) {
	for name, equal := range map[string]bool{
		"MaxKey":       MaxKey == command.MaxKey,
		"MaxName":      MaxName == command.MaxName,
		"MaxValue":     MaxValue == command.MaxValue,
		"MaxLockValue": MaxLockValue == command.MaxLockValue,
		"MaxPermits":   MaxPermits == command.MaxPermits,
		"MaxHold":      MaxHold == command.MaxHold,
		"MaxGrace":     MaxGrace == command.MaxGrace,
		"MaxJobResult": MaxJobResult == command.MaxJobResult,
		"MaxPass":      maxPass == command.MaxPass,
		"MaxNode":      MaxNode == command.MaxNode,
		"MaxRecordTTL": MaxRecordTTL == command.MaxRecordTTL,
		"MaxRefs":      maxRefs == command.MaxRefs,
		"MaxTxnOps":    MaxTxnOps == command.MaxTxnOps,
		"MaxTxnBytes":  MaxTxnBytes == command.MaxTxnBytes,
		"MaxTTL":       MaxTTL == command.MaxTTL,
		"MaxIDs":       MaxIDs == command.MaxIDs,
		"NonceSize":    NonceSize == command.NonceSize,
	} {
		if !equal {
			t.Errorf("%s differs between the packages fsm and command", name)
		}
	}
}
