// Package looppb has the messages that package sweep stores.
package looppb

//go:generate protoc -I ../../../../.. --go_out=../../../../.. --go_opt=module=github.com/oarlock/oarlock --go-vtproto_out=../../../../.. --go-vtproto_opt=module=github.com/oarlock/oarlock,features=marshal+unmarshal+size node/internal/upper/loops/looppb/loop.proto
