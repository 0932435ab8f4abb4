// This file makes a new password take effect for Login, the database role with which standbys log in to the primary.
// PostgreSQL does not store the password itself, but a SCRAM verifier that is computed from it.

package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform"
)

// passwordGrace is how long a standby and its primary may have different passwords, so that a refused login is tried
// again. Our choice: a node that boots gets a secret within 5 s, and the primary's next check takes it 3 s later.
// Tests shorten it.
var passwordGrace = 15 * time.Second

// CheckPassword refuses a password that PostgreSQL would normalize (RFC 4013), because its verifier would not match.
func CheckPassword(password string) error {
	if password == "" || strings.ContainsFunc(password, func(r rune) bool { return r < ' ' || r > '~' }) {
		return errors.New("the password of a replicated database must consist of printable ASCII characters")
	}
	return nil
}

// passwordState is what passwordKeeper remembers between actions.
type passwordState struct {
	// applied is the password that the server was last found to have.
	applied string
}

// passwordKeeper gives the parameter password to the role Login of a primary, and to the password file of a standby.
// It ends no connection, so the replication goes on.
type passwordKeeper struct {
	*action
	sql    session
	remote primaryClient
}

func newPasswordKeeper(sql session) passwordKeeper {
	return passwordKeeper{action: sql.action, sql: sql, remote: newPrimaryClient(sql.action)}
}

// apply gives the password to the role on a primary, and writes the password file on a standby, whose role gets it by
// replication. It reports whether nothing is left to do. In two cases the role is the administrator's to maintain,
// so it stays as it is and counts as current:
//
//   - The role has no password, and so logs in by other means.
//   - The password fails CheckPassword. The agent could neither test it nor compute its verifier, and a wrong verifier
//     would lock the standbys out. Such a password works if the administrator has given it to the role by hand. A
//     change of the secret through the cluster refuses it.
func (pk passwordKeeper) apply(ctx context.Context) (current bool, err error) {
	password, err := secrets.Resolve(pk.call.Env.FS, pk.call.Param("password"))
	if err != nil {
		return false, err
	}
	if password == pk.sql.cache.passwordState.applied {
		return true, nil
	}
	const columns = 2
	row, err := pk.sql.row(ctx, columns,
		"SELECT pg_is_in_recovery(), (SELECT rolpassword FROM pg_authid WHERE rolname = '"+Login+"')")
	if err != nil {
		return false, err
	}
	inRecovery, verifier := row[0] == "t", row[1]
	maintainedByHand := verifier == "" || CheckPassword(password) != nil
	current = maintainedByHand || verifies(verifier, password)
	if inRecovery {
		err = pk.remote.writePassword()
	} else if !current {
		err = pk.alterRole(ctx, password)
		current = true
	}
	if err != nil || !current {
		pk.sql.cache.passwordState.applied = ""
		return false, err
	}
	pk.sql.cache.passwordState.applied = password
	return true, nil
}

// alterRole sets the password of the role. Its commit waits for no standby, which may need the password to connect.
func (pk passwordKeeper) alterRole(ctx context.Context, password string) error {
	verifier, err := scramVerifier(password, []byte(rand.Text()), scramRounds)
	if err == nil {
		_, err = pk.sql.query(ctx, "SET LOCAL synchronous_commit = local; SET LOCAL lock_timeout = '200ms'; "+
			"ALTER ROLE "+Login+" PASSWORD '"+verifier+"'")
	}
	if err != nil {
		return fmt.Errorf("give the role %s its new password: %w", Login, err)
	}
	return nil
}

// inspectPassword is a part of each status check. It applies a new password, also one that was set while this node was
// off, and reports a failure as a minor problem. It reports nothing if the connection is gone, because then the
// password is not what is wrong. The unused parameter says whether the server is a standby.
func (pk passwordKeeper) inspectPassword(ctx context.Context, _ bool, found *resource.Health) {
	if _, err := pk.apply(ctx); err != nil && pk.sql.isOpen() {
		found.Problems = append(found.Problems, resource.Problem{Kind: "password-not-applied", Minor: true,
			Text: err.Error(), Remedy: "correct that, or a standby may be refused; each check tries again"})
	}
}

// ApplyPassword makes the password of a resource take effect on this node without a status check, which a frozen
// service does not get. running is false if the cluster runs no server of it here.
func ApplyPassword(
	ctx context.Context, env platform.Env, m agents.Machine, name string, params []agents.Param,
) (running bool, err error) {
	p, err := openInstance(env, m, name, params)
	if err != nil || p.procs.postmaster() == 0 { // That is the PID of the server's main process.
		return false, err
	}
	defer p.sql.close()
	current, err := newPasswordKeeper(p.sql).apply(ctx)
	if err == nil && !current {
		err = errors.New("this standby has not received the new password from a primary")
	}
	return true, err
}
