// Package postgres is the resource agent for one instance of a PostgreSQL database with streaming replication.
//
// rgmanager decides which instance is the primary and which is the synchronous standby. This package carries that out,
// and reports what the server and its files really hold. resource.ActionPromote and the constants beside it say what
// each action promises, and docs/design.md has the rules.
//
// The words are PostgreSQL's. A primary takes writes. A standby replays the primary's WAL, and the synchronous
// standby is the one that commits wait for. A switchover is a planned change of the primary, and a failover an
// unplanned one.
//
// Each action works with the parts below. A part has a field for each part that it may use, and those are always in
// an earlier layer.
//
//  1. action: the call, the folders and the server's user. Every part embeds it.
//  2. dataDir, processes, serverLog and session: the instance's files, processes and log, and SQL on the local server.
//  3. walDir, dataSwap, primaryClient, monitor, nodeAccess, guard and settings: one subject each.
//  4. server (start and stop), archive, replay, passwordKeeper and replication (the synchronous standby).
//  5. standby (follow, rewind, rebuild), primary (promote, demote) and checker (status).
//
// Two things are kept in memory between actions. sessionState ends with the SQL session, and livenessState lasts as
// long as the process. The rest is in files, so a new rgmanager can take over a running server.
package postgres
