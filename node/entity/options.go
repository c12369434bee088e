package entity

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/oarlock/oarlock/fsm"
	"github.com/oarlock/oarlock/node"
	"github.com/oarlock/oarlock/node/call"
	delivery "github.com/oarlock/oarlock/node/internal/client/call"
	"github.com/oarlock/oarlock/node/pool"
)

// The limits of an entity, in bytes.
const (
	MaxKey     = 768       // of a key or an idempotency key
	MaxState   = 64 << 10  // of an encoded state
	MaxResult  = 128 << 10 // of an encoded result
	MaxMessage = 64 << 10  // of the encoded request of [Operation.Send]
)

const (
	maxName = 128
	// maxCallTime ends the retries of a call well before resultLifetime, which is the least time for
	// which its result is kept. The difference allows for attempts that are delayed in the network.
	maxCallTime    = 2 * time.Minute
	resultLifetime = 5 * time.Minute
)

// Options configure a kind. A nil pointer selects the defaults.
type Options struct {
	// Pool places the entities on the holders of its partitions. Nil places them on the owners of
	// the shards. The first Open stores the choice, and it cannot be changed. Kinds can share a Pool
	// with each other, with Pool.Own and with calls.
	Pool *pool.Pool
	// Version is stored with each changed state. A node refuses state with a higher version than its
	// own, so raise Version when older code would damage the state. See also [Kind.OnUpgrade].
	Version uint32
	// Errors lists the errors of handlers that a caller can match with errors.Is. They are identified
	// by their texts, which must differ and must not change between versions.
	Errors []error
	// Codec encodes states, requests and results. Nil means JSON. If it encodes equal states
	// differently, calls that change nothing cost a write.
	Codec call.Codec
	// Propagator, if set, carries values of the caller's context, such as a trace, to the handler.
	Propagator call.Propagator
	// KeepResults is how long the result of [Operation.CallWithID] is kept, 5 minutes to 366 days.
	// Zero means 1 hour. Each kept result is a record with a TTL. If an alarm or a message has led
	// to the call, the time counts from its completion.
	KeepResults time.Duration
	// MaxMemory bounds the bytes that the kind's idle entities take on this node. The least recently
	// used entities are evicted. Zero means 64 MiB.
	MaxMemory int64
	// IdleTimeout is how long an unused entity stays in memory. Zero means 1 minute.
	IdleTimeout time.Duration
	// MaxAlarms is how many of the kind's alarms run at a time on this node. Zero means 1,024.
	MaxAlarms int
	// AlarmTimeout is the deadline of one attempt to run an alarm. Zero means 1 minute. Up to
	// 2 minutes, it also applies to an attempt to deliver a message that the kind has sent.
	AlarmTimeout time.Duration
}

func (o Options) withDefaults() Options {
	o.Errors = slices.Clone(o.Errors)
	o.KeepResults = cmp.Or(o.KeepResults, time.Hour)
	o.MaxMemory = cmp.Or(o.MaxMemory, 64<<20)
	o.IdleTimeout = cmp.Or(o.IdleTimeout, time.Minute)
	o.MaxAlarms = cmp.Or(o.MaxAlarms, 1024)
	o.AlarmTimeout = cmp.Or(o.AlarmTimeout, time.Minute)
	return o
}

func (o Options) validate(n *node.Node) (err error) {
	check := func(ok bool, format string, args ...any) {
		if !ok {
			err = errors.Join(err, fmt.Errorf("%w: Options.%s", node.ErrInvalid, fmt.Sprintf(format, args...)))
		}
	}
	check(o.KeepResults >= resultLifetime && o.KeepResults <= fsm.MaxRecordTTL, "KeepResults is %v: give %v to 366 days", o.KeepResults, resultLifetime)
	check(o.MaxMemory > 0, "MaxMemory is %d: give a positive number", o.MaxMemory)
	check(o.IdleTimeout > 0, "IdleTimeout is %v: give a positive duration", o.IdleTimeout)
	check(o.MaxAlarms > 0, "MaxAlarms is %d: give a positive number", o.MaxAlarms)
	check(o.AlarmTimeout > 0, "AlarmTimeout is %v: give a positive duration", o.AlarmTimeout)
	check(o.Pool == nil || o.Pool.Shard("") == n.ShardAt(o.Pool.Shard("").ID()), "Pool was opened on another node")
	return errors.Join(err, delivery.Declared(o.Errors).Check("Options.Errors", maxErrorText, node.ErrInvalid))
}

func checkKind(n *node.Node, name string) error {
	if n == nil {
		return errNilNode
	}
	return checkName(name)
}

func checkName(name string) error {
	unfit := func(r rune) bool { return r == '/' || !unicode.IsPrint(r) }
	badLength := name == "" || len(name) > maxName
	if badLength || !utf8.ValidString(name) || strings.ContainsFunc(name, unfit) {
		return fmt.Errorf("%w: a name must be 1 to %d bytes of printable text without a slash", node.ErrInvalid, maxName)
	}
	return nil
}

func checkKey(what, key string) error {
	if key == "" {
		return fmt.Errorf("%w: the %s is empty", node.ErrInvalid, what)
	}
	return checkSize(what, len(key), MaxKey)
}

func checkSize(what string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%w: the %s has %d bytes, at most %d are allowed", node.ErrTooLarge, what, size, limit)
	}
	return nil
}
