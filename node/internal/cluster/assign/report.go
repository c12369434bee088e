package assign

import (
	"encoding/binary"
	"errors"
	"math"
)

// reportVersion is the first byte of an encoded report.
const reportVersion = 1

// smoothing is the weight of a new report in the estimate of a partition's load.
const smoothing = 0.4

var errBadReport = errors.New("the load report is malformed")

// A Report has the load per second of some partitions of a pool.
type Report struct {
	Size  int    // number of partitions in the pool
	Rates []Rate // in order of their partitions
}

// A Rate is the load per second of one partition. It is finite and not negative.
type Rate struct {
	Partition int
	Load      float32
}

// Encode returns the version, the size, and for each rate the number of partitions skipped and the
// load. The load has four bytes, and the other numbers are unsigned varints.
func (r Report) Encode() []byte {
	b, next := binary.AppendUvarint([]byte{reportVersion}, uint64(r.Size)), 0
	for _, rate := range r.Rates {
		b = binary.AppendUvarint(b, uint64(rate.Partition-next))
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(rate.Load))
		next = rate.Partition + 1
	}
	return b
}

// DecodeReport is the inverse of Report.Encode.
func DecodeReport(b []byte) (Report, error) {
	if len(b) == 0 || b[0] != reportVersion {
		return Report{}, errBadReport
	}
	in := reader{rest: b[1:]}
	r := Report{Size: in.below(MaxPartitions + 1)}
	for next := 0; len(in.rest) > 0; {
		p, bits := next+in.below(r.Size-next), in.bytes(4)
		if in.failed {
			break
		}
		load := math.Float32frombits(binary.LittleEndian.Uint32(bits))
		if !(load >= 0 && load <= math.MaxFloat32) {
			return Report{}, errBadReport
		}
		r.Rates, next = append(r.Rates, Rate{p, load}), p+1
	}
	if in.failed {
		return Report{}, errBadReport
	}
	return r, nil
}

// Estimates holds a moving average of each partition's load. An estimate stays with its partition
// when that moves. The zero value is ready to use.
type Estimates struct {
	loads []float64 // negative until reported
}

// resize follows a doubling, in which each half inherits half of the load.
func (e *Estimates) resize(size int) {
	old := e.loads
	if size <= len(old) {
		return
	}
	e.loads = make([]float64, size)
	for p := range e.loads {
		e.loads[p] = -1
		if len(old) > 0 {
			e.loads[p] = old[p%len(old)] * float64(len(old)) / float64(size)
		}
	}
}

// Add includes a report, unless it is for another size than the given one.
func (e *Estimates) Add(size int, r Report) {
	e.resize(size)
	if r.Size != len(e.loads) {
		return
	}
	for _, rate := range r.Rates {
		if estimate := &e.loads[rate.Partition]; *estimate < 0 {
			*estimate = float64(rate.Load)
		} else {
			*estimate += smoothing * (float64(rate.Load) - *estimate)
		}
	}
}

// Loads returns the estimates for a pool of the given size. A partition that was never reported
// gets the mean of the others, so that a silent worker does not look idle.
func (e *Estimates) Loads(size int) []float64 {
	e.resize(size)
	sum, known := 0.0, 0
	for _, load := range e.loads {
		if load >= 0 {
			sum, known = sum+load, known+1
		}
	}
	loads := make([]float64, size)
	for p := range loads {
		loads[p] = e.loads[p]
		if loads[p] < 0 {
			loads[p] = sum / float64(max(known, 1))
		}
	}
	return loads
}
