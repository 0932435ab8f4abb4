// Package apiclient tests luci's API with a client that oapi-codegen has made from conf/openapi.json. It is no
// library: make your own client in the same way.
//
// The client has 40,000 lines, and its generator takes half a minute to compile. So git ignores it, and the test needs
// the build tag "apiclient". "make test-api-client" generates the client and runs the test; "make nightly" calls it.
package apiclient

//go:generate go run github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen@v2.9.0 -config codegen.yml ../../conf/openapi.json
