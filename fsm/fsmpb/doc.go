// Package fsmpb holds the messages of a shard's log: the commands that package fsm applies, and
// their results. It is generated from command.proto, which documents each field, and holds no
// logic.
//
// This package implements package node. Any release may change it. Applications use package
// node.
package fsmpb

//go:generate protoc --proto_path=../.. --go_out=../.. --go_opt=paths=source_relative --go-vtproto_out=../.. --go-vtproto_opt=paths=source_relative,features=marshal+unmarshal+size fsm/fsmpb/command.proto
