package base

import (
	"context"
	"time"
)

// ClockTopic is the topic under which a node answers with its wall clock, as time.Time.MarshalBinary encodes it.
const ClockTopic = "oarlock/clock"

// AnswerClock answers ClockTopic.
func AnswerClock(context.Context, string, []byte) ([]byte, error) {
	return time.Now().UTC().MarshalBinary()
}
