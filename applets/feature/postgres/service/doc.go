// Package service has the operations on a replicated PostgreSQL. It builds on the package of the same name in
// applets/haobox. The names of the schemas in openapi.json begin with that of the package, and clients know them.
package service
