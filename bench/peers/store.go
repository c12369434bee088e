package main

import (
	"encoding/binary"
	"encoding/gob"
	"io"
	"sync"
)

// store is an in-memory map, the state machine for systems that have none of their own.
type store struct {
	mu      sync.RWMutex // guards records
	records map[string][]byte
}

// encode makes a log entry of a key and its value.
func encode(key string, value []byte) []byte {
	b := binary.AppendUvarint(make([]byte, 0, len(key)+len(value)+2), uint64(len(key)))
	return append(append(b, key...), value...)
}

// apply keeps the value of an entry that encode made.
func (s *store) apply(entry []byte) {
	n, used := binary.Uvarint(entry)
	entry = entry[used:]
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records == nil {
		s.records = map[string][]byte{}
	}
	s.records[string(entry[:n])] = append([]byte(nil), entry[n:]...)
}

func (s *store) has(key string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, ok := s.records[key]
	return ok
}

func (s *store) save(w io.Writer) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return gob.NewEncoder(w).Encode(s.records)
}

func (s *store) restore(r io.Reader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records = nil
	return gob.NewDecoder(r).Decode(&s.records)
}
