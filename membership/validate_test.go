package membership

import (
	"bytes"
	"compress/lzw"
	"encoding/binary"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/oarlock/oarlock/transport"
)

// exchangeHeader begins a full exchange that announces so many members and bytes of user state.
func exchangeHeader(members, userState uint32) []byte {
	b := binary.BigEndian.AppendUint32([]byte("\x06\x82\xa5Nodes\xce"), members)
	return binary.BigEndian.AppendUint32(append(b, "\xacUserStateLen\xce"...), userState)
}

// compressed is a message of memberlist's that decompresses to size bytes.
func compressed(size int) []byte {
	var packed bytes.Buffer
	w := lzw.NewWriter(&packed, lzw.LSB, 8)
	w.Write(make([]byte, size))
	w.Close()
	b := binary.BigEndian.AppendUint16([]byte("\x09\x82\xa4Algo\x00\xa3Buf\xda"), uint16(packed.Len()))
	return append(b, packed.Bytes()...)
}

func compound(part []byte) []byte {
	return append(binary.BigEndian.AppendUint16([]byte{msgCompound, 1}, uint16(len(part))), part...)
}

const ping = "\x00\x81\xa5SeqNo\x07"

// Small messages that announce or expand to many megabytes are refused without that allocation.
func TestValidate_OversizedMessages(t *testing.T) {
	bomb := compressed(8 << 20)
	streams := [][]byte{
		exchangeHeader(1<<20, 0),
		exchangeHeader(0, 20<<20),
		[]byte("\x08\x81\xaaUserMsgLen\xce\x01\x00\x00\x00"),
		[]byte("\x00\x81\xa4Node\xdb\x7f\xff\xff\xff"),
		bomb,
		append([]byte{244, 1, 'x'}, bomb...), // behind a label
	}
	packets := [][]byte{bomb, compound(bomb), compound(compound([]byte(ping)))}
	withCluster(t, func(t *testing.T, w *testCluster) {
		sites := w.startAll(2)
		sender, err := w.net.Listen(addrOf(9))
		if err != nil {
			t.Fatal(err)
		}
		defer sender.Close()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, b := range streams {
			c, err := sender.Dial(t.Context(), transport.Gossip, addrOf(1))
			if err != nil {
				t.Fatal(err)
			}
			c.Write(append(make([]byte, recipientLen), b...))
			io.Copy(io.Discard, c)
			c.Close()
		}
		for _, b := range packets {
			sender.WriteTo(append(make([]byte, recipientLen), b...), addrOf(1))
		}
		time.Sleep(time.Second)
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; got > 4<<20 {
			t.Errorf("allocated %d MiB, want at most 4", got>>20)
		}
		if got, want := sites[0].Stats().Malformed, uint64(len(streams)+len(packets)); got != want {
			t.Errorf("refused %d messages, want %d", got, want)
		}
		if !converged(sites) {
			t.Errorf("members: %v", states(sites[0]))
		}
	})
}

// Validation refuses nothing that members send, including suspicions, indirect probes and
// leave records.
func TestValidate_PassesGenuineGossip(t *testing.T) {
	withCluster(t, func(t *testing.T, w *testCluster) {
		sites := w.startAll(5)
		w.net.Drop(addrOf(1), addrOf(2))
		sites[4].kill()
		sites[3].Leave(t.Context())
		time.Sleep(30 * time.Second)
		for _, s := range sites {
			if got := s.Stats(); got != (Stats{}) {
				t.Errorf("%s: got %+v, want nothing refused", s.Self().Name, got)
			}
		}
	})
}

func FuzzScreenPacket(f *testing.F) {
	f.Add([]byte(ping))
	f.Add(append([]byte{msgChecksum, 0, 0, 0, 0}, compound([]byte(ping))...))
	f.Add(compressed(100))
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := validatePacket(b); err != nil && !errors.Is(err, errBadGossip) {
			t.Errorf("got %v, want errBadGossip", err)
		}
	})
}

// A message that passes is exactly a prefix of the stream, and passes again by itself.
func FuzzScreenStream(f *testing.F) {
	f.Add([]byte(ping))
	f.Add(append(exchangeHeader(1, 2), "\x81\xa4Meta\xa1xab"...))
	f.Add(errorMessage(clusterName("billing").refusal()))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := readStreamMessage(bytes.NewReader(b))
		if len(m.raw) > len(b)+maxUserState {
			t.Errorf("buffered %d bytes for %d", len(m.raw), len(b))
		}
		if err != nil {
			return
		}
		if _, err := readStreamMessage(bytes.NewReader(m.raw)); err != nil || !bytes.HasPrefix(b, m.raw) {
			t.Errorf("passed %q of %q, and then got %v", m.raw, b, err)
		}
		if err := clusterName("a").parseRefusal(m.refusal); err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("a peer wrote a line into the log: %q", err)
		}
	})
}

// The leave records in a full exchange never add a member.
func FuzzMergeRemoteState(f *testing.F) {
	farewell, _ := encodeRecord(versionedRecord{Record: record(2, addrOf(2)), revision: 2, leaving: true})
	f.Add(append(binary.BigEndian.AppendUint16(nil, uint16(len(farewell))), farewell...))
	f.Fuzz(func(t *testing.T, b []byte) {
		tab := tableWith(t, 2)
		delegate{tab}.MergeRemoteState(b, false)
		if got := tab.members(); len(got) != 2 {
			t.Errorf("got members %+v, want two", got)
		}
	})
}
