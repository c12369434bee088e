package harness

import (
	"encoding/json"
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// maxLatency is the longest duration that a Histogram distinguishes, about 18 minutes.
const maxLatency = 1<<40 - 1

// A Histogram counts durations in buckets that are at most 0.8 % wide. It is not safe for
// concurrent use. Create one with newHistogram, or by decoding JSON.
type Histogram struct{ hdr *hdrhistogram.Histogram }

func newHistogram() *Histogram { return &Histogram{hdrhistogram.New(1, maxLatency, 2)} }

// Add counts d. A duration that is out of range counts as the nearest one in range.
func (h *Histogram) Add(d time.Duration) {
	_ = h.hdr.RecordValue(int64(min(max(d, 0), maxLatency))) // fails only out of range
}

// Merge adds the counts of o.
func (h *Histogram) Merge(o *Histogram) { h.hdr.Merge(o.hdr) }

// Count returns the number of durations added.
func (h *Histogram) Count() int64 { return h.hdr.TotalCount() }

// Quantile returns the smallest bucket bound that at least the fraction q of the durations do not
// exceed, or 0 if the histogram is empty.
func (h *Histogram) Quantile(q float64) time.Duration {
	n := float64(h.Count())
	if n == 0 {
		return 0
	}
	// The library rounds the rank to the nearest integer, which understates the p99 of few samples.
	rank := max(math.Ceil(q*n), 1)
	return time.Duration(h.hdr.ValueAtPercentile(100 * rank / n))
}

// MarshalJSON encodes the histogram for the parent process.
func (h *Histogram) MarshalJSON() ([]byte, error) { return json.Marshal(h.hdr.Export()) }

// UnmarshalJSON is the inverse of MarshalJSON.
func (h *Histogram) UnmarshalJSON(b []byte) error {
	var s hdrhistogram.Snapshot
	if err := json.Unmarshal(b, &s); err != nil {
		return err
	}
	h.hdr = hdrhistogram.Import(&s)
	return nil
}
