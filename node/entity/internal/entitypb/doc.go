// Package entitypb has the messages that package entity stores and sends.
package entitypb

//go:generate protoc -I ../../../.. --go_out=../../../.. --go_opt=module=github.com/oarlock/oarlock --go-vtproto_out=../../../.. --go-vtproto_opt=module=github.com/oarlock/oarlock,features=marshal+unmarshal+size node/entity/internal/entitypb/entity.proto
