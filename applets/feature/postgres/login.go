// This file makes the role with which standbys log in, whose name is the constant Login. It also computes the SCRAM
// verifier of its password.

package postgres

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// rewindFunctions are what pg_rewind needs to run without a superuser (pg_rewind(1), "Notes").
const rewindFunctions = "pg_ls_dir(text, boolean, boolean), pg_stat_file(text, boolean), " +
	"pg_read_binary_file(text), pg_read_binary_file(text, bigint, bigint, boolean)"

// scramRounds is the default of PostgreSQL's scram_iterations.
const scramRounds = 4096

// LoginSQL returns the statements that make Login, or give it a new password. They have only the
// verifier of the password, because a server may log them. The password must be ASCII. The commit does not wait
// for a standby, which may be unable to log in until then.
func LoginSQL(password string) (string, error) {
	verifier, err := scramVerifier(password, []byte(rand.Text()), scramRounds)
	return fmt.Sprintf(`SET LOCAL synchronous_commit = local;
		DO 'BEGIN CREATE ROLE %[1]s; EXCEPTION WHEN duplicate_object THEN END';
		ALTER ROLE %[1]s LOGIN REPLICATION PASSWORD '%[2]s';
		GRANT CONNECT ON DATABASE postgres TO %[1]s; GRANT EXECUTE ON FUNCTION %[3]s TO %[1]s`,
		Login, verifier, rewindFunctions), err
}

// scramVerifier returns what a server keeps of a password (RFC 5803).
func scramVerifier(password string, salt []byte, rounds int) (string, error) {
	salted, err := pbkdf2.Key(sha256.New, password, salt, rounds, sha256.Size)
	if err != nil {
		return "", err
	}
	key := func(purpose string) []byte {
		h := hmac.New(sha256.New, salted)
		h.Write([]byte(purpose))
		return h.Sum(nil)
	}
	storedKey, serverKey := sha256.Sum256(key("Client Key")), key("Server Key")
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", rounds, encode(salt), encode(storedKey[:]), encode(serverKey)), nil
}

// verifies reports whether a verifier is that of a password. It computes the verifier again, with the same rounds and
// salt. The form is SCRAM-SHA-256$ROUNDS:SALT$STOREDKEY:SERVERKEY.
func verifies(verifier, password string) bool {
	const (
		fieldCount = 5
		roundsBits = 24 // ParseUint caps the rounds at this size, because more would take minutes.
	)
	fields := strings.FieldsFunc(verifier, func(r rune) bool { return r == '$' || r == ':' })
	if len(fields) != fieldCount {
		return false
	}
	// A malformed number or salt gives another verifier, so the comparison fails.
	rounds, _ := strconv.ParseUint(fields[1], 10, roundsBits)
	salt, _ := base64.StdEncoding.DecodeString(fields[2])
	own, err := scramVerifier(password, salt, max(int(rounds), 1))
	return err == nil && own == verifier
}
