// Package crdtpb has the messages that the replicas of a CRDT exchange. Nodes of different releases
// exchange them too, so fields may be added but never changed.
package crdtpb

//go:generate protoc -I ../../../.. --go_out=../../../.. --go_opt=paths=source_relative --go-vtproto_out=../../../.. --go-vtproto_opt=paths=source_relative,features=marshal+unmarshal+size node/crdt/internal/crdtpb/crdt.proto
