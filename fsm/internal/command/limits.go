package command

import "time"

// The limits that Validate checks. Package fsm exports and documents those that its callers need, and
// a test there compares both sets.
const (
	MaxKey       = 1024
	MaxName      = 1024
	MaxValue     = 512 << 10
	MaxLockValue = 64 << 10
	MaxNames     = 64 // further names of a Lock that takes several at once
	MaxPermits   = 1 << 20
	MaxHold      = 366 * 24 * time.Hour
	MaxGrace     = 24 * time.Hour
	MaxJobResult = 64 << 10
	MaxPass      = time.Minute
	MaxNode      = 255
	MaxRecordTTL = 366 * 24 * time.Hour
	MaxRefs      = 4096
	MaxTxnOps    = 128
	MaxTxnBytes  = 1 << 20
	MaxTTL       = 24 * time.Hour
	MaxIDs       = 1 << 16
	NonceSize    = 16
)
