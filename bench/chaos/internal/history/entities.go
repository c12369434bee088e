package history

import "fmt"

// The calls to entity Name. A call that succeeds has run under Token, and its Value is a Ledger.
const (
	EntityAdd  Kind = "entity add"
	EntityRead Kind = "entity read"
)

// A Ledger is the state of an entity.
type Ledger struct {
	Adds    int
	Doubled int // the adds that found their own ID in the state
	// Armed counts the alarms that were set, and Rung those that have completed. Pending is 1 while the
	// entity has an alarm.
	Armed, Rung, Pending int
	Writer               uint64 // the token of the last change
}

const ledgerFormat = "%d adds, %d doubled, %d armed, %d rung, %d pending, written under %d"

// String returns the form in which an event has the ledger.
func (l Ledger) String() string {
	return fmt.Sprintf(ledgerFormat, l.Adds, l.Doubled, l.Armed, l.Rung, l.Pending, l.Writer)
}

// ParseLedger is the inverse of String.
func ParseLedger(text string) (l Ledger, err error) {
	_, err = fmt.Sscanf(text, ledgerFormat, &l.Adds, &l.Doubled, &l.Armed, &l.Rung, &l.Pending, &l.Writer)
	return l, err
}

// Changes returns the number of changes that have led to the ledger.
func (l Ledger) Changes() int { return l.Adds + l.Rung }

// BankAudit is a read of all accounts of the bank Name. Its Value is an Audit.
const BankAudit Kind = "bank audit"

// An Audit adds up the accounts of a bank. It must be zero.
type Audit struct {
	Sum        int // of the balances and the money in transit
	Misordered int // the credits that did not follow their payer's previous credit
}

// String returns the form in which an event has the audit.
func (a Audit) String() string {
	return fmt.Sprintf("a sum of %d, %d credits out of order", a.Sum, a.Misordered)
}
