// Package postgres is the resource agent for one copy of a PostgreSQL database with streaming replication.
//
// rgmanager decides which copy is the primary and which is the synchronous standby (docs/adr/0101). This package
// carries that out, and reports what the server and its files really hold (docs/adr/0102). resource.ActionPromote and
// the constants beside it say what each action promises.
//
// The words are PostgreSQL's. A primary takes writes. A standby replays the primary's WAL, and the synchronous
// standby is the one that commits wait for. A switchover is a planned change of the primary, and a failover an
// unplanned one.
package postgres
