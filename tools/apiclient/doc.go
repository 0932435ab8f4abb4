// Package apiclient tests luci's API with a client that oapi-codegen has made from conf/openapi.json. It is no
// library: make your own client in the same way.
//
// The client is checked in, because the generator takes half a minute to compile. "go generate ./conf" makes it again.
package apiclient

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -config codegen.yml ../../conf/openapi.json
//go:generate go test -run TestClientIsCurrent -update
