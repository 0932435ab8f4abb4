package smapi

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/cluster/fence"
)

// ResultError is an answer of the server other than success.
type ResultError struct {
	Function       string
	Return, Reason int
}

// Error names the function, both codes, the symbolic name and the meaning.
func (e *ResultError) Error() string {
	name, meaning := Describe(e.Function, e.Return, e.Reason)
	return fmt.Sprintf("%s: return code %d, reason code %d (%s): %s", e.Function, e.Return, e.Reason, name, meaning)
}

// Is makes errors.Is compare the return and reason codes. It also compares the function, unless target has none.
func (e *ResultError) Is(target error) bool {
	t, ok := target.(*ResultError)
	if !ok || e.Return != t.Return {
		return false
	}
	sameFunction := t.Function == "" || t.Function == e.Function
	return e.Reason == t.Reason && sameFunction
}

// Class says what a caller can do about an answer.
type Class int

const (
	// OK is return code 0.
	OK Class = iota
	// Warning is return code 4 or 36: it is done, or there was nothing to do.
	Warning
	// State means that the image is not in a state for the function, or not there.
	State
	// Permanent means that the same request will be refused again.
	Permanent
	// Transient means that the same request may succeed a little later.
	Transient
	// Credentials means that the user id or password is not accepted.
	Credentials
	// Privilege means that the user is not authorised for the function and target.
	Privilege
	// Started means that the work goes on; ask Query_Asynchronous_Operation_DM.
	Started
)

// anyReason makes a row of the table match every reason code.
const anyReason = -1 << 31

// code is one row of the table of codes: "Systems Management Application
// Programming", return and reason code values.
type code struct {
	ret, reason int
	// function limits the row to one function; "" is all.
	function string
	class    Class
	name     string
	meaning  string
}

// codes is searched from the top: rows for one function and for one reason
// come before the general ones.
var codes = []code{
	{0, 0, ImageDeactivate, OK, "OK", "accepted; the image goes off after the time given"},
	{0, 0, "", OK, "OK", "done or accepted"},
	{0, 12, ImageStatusQuery, OK, "OK_INFO", "the image is not active"},
	{0, 28, "", OK, "OK_INFO", "done, and the result is empty"},
	{0, 100, QueryAsynchronousOperationDM, OK, "OK_INFO", "the operation has finished"},
	{0, 104, QueryAsynchronousOperationDM, OK, "OK_INFO", "the operation is still running"},
	{0, 108, QueryAsynchronousOperationDM, OK, "OK_INFO", "the operation has failed"},
	{0, anyReason, QueryAPIFunctionalLevel, OK, "OK_INFO", "the reason code is the functional level"},
	{0, anyReason, ImageDeactivate, OK, "OK_INFO",
		"accepted; the reason code is the number of seconds until the image is off"},
	{0, anyReason, "", OK, "OK_INFO", "done; the reason code is information"},

	{4, 4, "", Warning, "WARN_REQUEST_UNKNOWN", "the request is unknown; it may be sent again"},
	{4, 5, "", Warning, "WARN_UNRESTRICTED_LAN", "the LAN is not restricted"},
	{4, 6, "", Warning, "WARN_NO_USERS", "there are no authorised users"},
	{4, 8, "", Warning, "WARN_NO_DEVICE", "the device does not exist"},
	{4, 28, "", Warning, "WARN_EMPTY", "the result is empty"},
	{4, 3001, VMRelocateStatus, Warning, "NO_RELOCATION", "no guest is being relocated"},
	{4, 3008, "", Warning, "NOT_SSI_MEMBER", "the system is not a member of an SSI cluster"},
	{4, anyReason, "", Warning, "WARN", "done with a warning"},
	{8, 8, ImageConsoleGet, State, "NO_CONSOLE",
		"there is no console output: the image is not active, or does not spool its console"},
	{8, 8, ImageMDISKLinkQuery, State, "NO_DEVICE", "the image has no such minidisk"},
	{8, 12, ImageMDISKLinkQuery, State, "IMG_NOT_ACTIVE", "the image is not active"},
	{8, 3006, "", Transient, "SSI_NOT_STABLE", "the SSI cluster is not in its stable state; try again later"},
	{8, anyReason, "", Permanent, "ERR_CP",
		"CP or CMS reports an error; the reason code may be the number of an HCP or DMS message"},
	{24, anyReason, "", Permanent, "SYNTAX", "a parameter is wrong"},
	{28, anyReason, "", Permanent, "NAMELIST_MISSING", "the name list file does not exist"},
	{36, 0, "", Warning, "AUTHZ_INFO", "the authority exists"},
	{36, anyReason, "", Warning, "AUTHZ_INFO", "the authority is left to the directory manager"},
	{100, 4, "", Privilege, "AUTH_DEFERRED", "the authority is left to the directory manager"},
	{100, 12, "", Privilege, "NOT_AUTH_DM", "the directory manager does not allow it; authorise the user there"},
	{100, 16, "", Privilege, "NOT_AUTH_SERVER",
		"no entry of the server's AUTHLIST allows this function on this target; add one to VSMWORK1 AUTHLIST"},
	{100, anyReason, "", Privilege, "NOT_AUTH_ESM", "the external security manager does not allow it"},
	{104, anyReason, "", Permanent, "AUTHFILE_MISSING", "the server's AUTHLIST file does not exist"},
	{106, anyReason, "", Permanent, "AUTHFILE_RO", "the server's AUTHLIST file cannot be written"},
	{108, anyReason, "", Permanent, "AUTH_EXISTS", "the AUTHLIST entry already exists"},
	{112, anyReason, "", Permanent, "AUTH_NOENTRY", "the AUTHLIST entry does not exist"},
	{120, anyReason, "", Credentials, "BAD_USER_PW", "the user id or the password is wrong"},
	{128, anyReason, "", Credentials, "PW_EXPIRED", "the password has expired"},
	{188, anyReason, "", Permanent, "ESM_FAIL", "the external security manager failed; the reason code is its own"},
	{192, anyReason, "", Transient, "PW_CHECK_FAIL", "the server cannot check passwords now"},
	{196, anyReason, "", Permanent, "CSL_FAIL", "a callable service of the server failed"},
	{200, 0, "", Permanent, "IMG_ERROR", "the operation on the image failed"},
	{200, 4, "", State, "IMG_NOT_FOUND", "there is no such image"},
	{200, 8, "", State, "IMG_ALREADY_ACTIVE", "the image is already active"},
	{200, 12, "", State, "IMG_NOT_ACTIVE", "the image is not active"},
	{200, 16, "", State, "IMG_BEING_DEACTIVATED", "the image is being deactivated: its logoff is pending"},
	{200, 24, "", Permanent, "LIST_NOT_FOUND", "there is no such list of images"},
	{200, 28, "", State, "SOME_NOT_ACTIVATED", "some images of the list were not activated"},
	{200, 32, "", State, "SOME_NOT_DEACTIVATED", "some images of the list were not deactivated"},
	{200, 36, ImageDeactivate, Permanent, "BAD_FORCE_TIME", "the time before the image is forced off is too long"},
	{200, 36, "", State, "SOME_NOT_RECYCLED", "some images of the list were not recycled"},
	{200, anyReason, "", Permanent, "IMG_OTHER", "the operation on the image failed"},
	{204, anyReason, "", Permanent, "DEVICE", "the device cannot be used this way"},
	{208, anyReason, "", Permanent, "DISK", "the disk cannot be used this way"},
	{212, anyReason, "", Permanent, "NETWORK", "the network or adapter cannot be used this way"},
	{216, anyReason, "", Permanent, "CPU", "the virtual processor cannot be used this way"},
	{300, anyReason, "", Permanent, "VOLUME", "the volume operation failed"},
	{396, anyReason, "", Transient, "INTERNAL", "internal error of the product; the reason code is its own"},
	{400, 4, "", State, "DEF_NOT_FOUND", "there is no such entry in the user directory"},
	{400, 8, "", Permanent, "DEF_EXISTS", "the user directory already has the entry"},
	{400, 12, "", Transient, "DEF_LOCKED", "the directory entry is locked"},
	{400, 16, "", Permanent, "DEF_NO_DELETE", "the directory entry cannot be deleted"},
	{400, 24, "", Permanent, "DEF_NOT_LOCKED", "the directory entry is not locked"},
	{400, anyReason, "", Permanent, "DEF_OTHER", "the operation on the directory entry failed"},
	{444, anyReason, "", Permanent, "PW_POLICY", "the password violates the policy"},
	{448, anyReason, "", Permanent, "ACCOUNT_POLICY", "the account number violates the policy"},
	{452, 4, "", Permanent, "TASK_UNKNOWN", "there is no such task"},
	{460, 4, "", Permanent, "NO_IPL", "the directory entry has no IPL statement"},
	{500, 4, "", Transient, "DM_NO_UPDATES", "the directory manager is not accepting updates"},
	{500, 8, "", Transient, "DM_DOWN", "the directory manager is not available"},
	{500, 20, "", Permanent, "DM_PW_FORMAT", "the password format is not supported by the directory manager"},
	{500, anyReason, "", Permanent, "DM_FAIL", "the directory manager cannot do it"},
	{504, anyReason, "", Permanent, "DM_LIST", "the target was not added to the directory manager's list"},
	{520, anyReason, "", Permanent, "CPU_DEF", "the processor definition is not possible"},
	{592, anyReason, "", Started, "ASYNC_STARTED", "the operation has started and is still running"},
	{596, anyReason, "", Permanent, "DM_INTERNAL",
		"internal error of the directory manager; the reason code is its own"},
	{600, anyReason, "", Permanent, "SEGMENT", "the operation on the shared segment failed"},
	{620, anyReason, "", Permanent, "VSWITCH", "the operation on the virtual switch failed"},
	{800, anyReason, "", Permanent, "VMRM", "the resource manager's configuration is wrong"},
	{900, 4, "", Permanent, "EXEC_MISSING", "the custom exec of the function does not exist on the server"},
	{900, 8, "", Transient, "WORKER_MISSING", "the server has no worker for the request"},
	{900, 12, "", Permanent, "FUNC_UNKNOWN", "the server does not know the function"},
	{900, 16, "", Transient, "SRV_TABLE", "the server's function table is faulty"},
	{900, 20, "", Permanent, "LENGTH_MISMATCH", "the total length and the parameters of the request disagree"},
	{900, 24, "", Transient, "SRV_SFS", "the server cannot reach its file pool"},
	{900, 28, "", Transient, "SRV_OUTPUT", "the server cannot create the output"},
	{900, 32, "", Transient, "SRV_WORKER_REPLY", "the server's worker gave a faulty reply"},
	{900, 36, "", Permanent, "LENGTH_RANGE", "a length in the request is out of range"},
	{900, 40, "", Transient, "SRV_SOCKET", "the server has a socket fault"},
	{900, 68, "", Permanent, "LOHCOST_DOWN", "the LOHCOST server is not available"},
	{900, 99, "", Transient, "RETRY", "the system changed during the call; send it again"},
	{900, anyReason, "", Permanent, "SRV_OTHER", "the server failed"},
}

// matches reports whether the row applies to an answer of a function.
func (c code) matches(function string, ret, reason int) bool {
	if c.ret != ret {
		return false
	}
	coversReason := c.reason == reason || c.reason == anyReason
	coversFunction := c.function == "" || c.function == function
	return coversReason && coversFunction
}

// lookup returns the row for an answer, or makes one up if the table has none.
func lookup(function string, ret, reason int) code {
	for _, c := range codes {
		if c.matches(function, ret, reason) {
			return c
		}
	}
	if ret >= 404 && ret <= 460 { // These return codes are about definitions in the user directory.
		return code{class: Permanent, name: "DEF_ERROR", meaning: "the operation on the directory definition failed"}
	}
	return code{class: Permanent, name: "UNKNOWN", meaning: "undocumented codes; see the server's console"}
}

// Describe returns the symbolic name and the meaning in plain words of an
// answer of the function. Codes that are not in IBM's book are "UNKNOWN".
func Describe(function string, ret, reason int) (name, meaning string) {
	c := lookup(function, ret, reason)
	if ret == returnSyntax {
		return c.name, describeSyntax(reason)
	}
	return c.name, c.meaning
}

// Classify returns the class of an answer of the function. A code that is not
// known is Permanent.
func Classify(function string, ret, reason int) Class {
	return lookup(function, ret, reason).class
}

// SyntaxKind is what is wrong with a parameter: the last two digits of the
// reason code of return code 24. The digits before them are the number of the
// field.
type SyntaxKind int

// The kinds that this package itself finds.
const (
	SyntaxColon    SyntaxKind = 1
	SyntaxTooLong  SyntaxKind = 13
	SyntaxTooShort SyntaxKind = 14
	SyntaxValue    SyntaxKind = 19
	SyntaxExtra    SyntaxKind = 25
	SyntaxUserID   SyntaxKind = 42
	SyntaxListName SyntaxKind = 43
	SyntaxEnd      SyntaxKind = 88
	SyntaxBlank    SyntaxKind = 99
)

var syntaxKinds = []struct {
	kind    SyntaxKind
	meaning string
}{
	{SyntaxColon, "starts with a colon, which is not allowed in a list name"},
	{10, "is not a decimal number"},
	{11, "is not supported"},
	{SyntaxTooLong, "is too long"},
	{SyntaxTooShort, "is too short"},
	{15, "is below the minimum or empty"},
	{16, "is not hexadecimal"},
	{17, "is not hexadecimal digits and hyphens"},
	{18, "is above the maximum"},
	{SyntaxValue, "is not one of the known values"},
	{23, "conflicts with another parameter"},
	{24, "is required and missing"},
	{SyntaxExtra, "is one parameter too many"},
	{26, "has characters other than A-Z"},
	{36, "has characters other than A-Z and 0-9"},
	{37, "has characters other than A-Z, 0-9 and -"},
	{SyntaxUserID, "has characters other than A-Z, 0-9 and @#$+-:"},
	{SyntaxListName, "has characters other than A-Z, 0-9 and @#$+-:_"},
	{44, "has characters other than A-Z, 0-9 and @#$+-:="},
	{45, "is not the name of a file pool, directory or file"},
	{SyntaxEnd, "ends unexpectedly"},
	{SyntaxBlank, "has a space or control character"},
}

// String returns the kind in words that follow the name of a parameter.
func (k SyntaxKind) String() string {
	for _, s := range syntaxKinds {
		if s.kind == k {
			return s.meaning
		}
	}
	return fmt.Sprintf("has an undocumented syntax error (%02d)", int(k))
}

// SyntaxReason is the reason code for a fault of field n.
func SyntaxReason(n int, k SyntaxKind) int { return n*100 + int(k) }

// The numbers of the fields that every function has. z/VM counts all fields on
// the wire, from 1 for the total length; a string is two, its length and its
// text.
const (
	FieldFunction = 3
	FieldUser     = 5
	FieldPassword = 7
	FieldTarget   = 9

	fieldTargetLength = FieldTarget - 1
)

// describeSyntax explains the reason code of return code 24.
func describeSyntax(reason int) string {
	n, k := reason/100, SyntaxKind(reason%100)
	names := [...]string{
		1: "total length", 2: "length of the function name", FieldFunction: "function name",
		4: "length of the user id", FieldUser: "user id",
		6: "length of the password", FieldPassword: "password",
		fieldTargetLength: "length of the target", FieldTarget: "target",
	}
	if n > 0 && n < len(names) {
		return fmt.Sprintf("field %d (%s) %v", n, names[n], k)
	}
	return fmt.Sprintf("field %d %v", n, k)
}

// returnSyntax is the return code for a wrong parameter.
const returnSyntax = 24

func (r Request) syntax(field int, k SyntaxKind) *ResultError {
	return &ResultError{Function: r.Function, Return: returnSyntax, Reason: SyntaxReason(field, k)}
}

// checkSendable returns the fault of a request that no server can take, or nil. It checks only lengths, blanks and
// control characters. Which names are valid is for z/VM to decide.
func (r Request) checkSendable() *ResultError {
	limit := MaxNameLength
	f, known := LookupFunction(r.Function)
	if f.Target == ListTarget || f.Target == StatusTarget {
		limit = MaxListLength
	}
	switch {
	case len(r.User) > MaxUserLength:
		return r.syntax(FieldUser, SyntaxTooLong)
	case !printable(r.User):
		return r.syntax(FieldUser, SyntaxBlank)
	case len(r.Password) > MaxPasswordLength:
		return r.syntax(FieldPassword, SyntaxTooLong)
	case !known:
		return nil // Its target may have any shape.
	case f.Target == NoTarget && len(r.Params) > 0:
		return r.syntax(fieldTargetLength, SyntaxExtra)
	case f.Target == NoTarget:
		return nil
	case r.Target == "":
		return r.syntax(FieldTarget, SyntaxTooShort)
	case len(r.Target) > limit:
		return r.syntax(FieldTarget, SyntaxTooLong)
	case !printable(r.Target):
		return r.syntax(FieldTarget, SyntaxBlank)
	}
	return nil
}

// printable reports whether a name has neither blanks nor control characters.
func printable(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r == 0x7f })
}

// Check returns the syntax fault that the simulated server finds in the
// request, nil if there is none: lengths and characters of user id, password
// and target. It expects the upper case that Client makes.
// The client itself uses only the weaker checkSendable. Check is here because it shares the rules and the codes of
// this file.
func (r Request) Check() *ResultError {
	switch {
	case len(r.User) > MaxUserLength:
		return r.syntax(FieldUser, SyntaxTooLong)
	case !inClass(r.User, userIDClass):
		return r.syntax(FieldUser, SyntaxUserID)
	case len(r.Password) > MaxPasswordLength:
		return r.syntax(FieldPassword, SyntaxTooLong)
	}
	f, ok := LookupFunction(r.Function)
	if !ok {
		return nil
	}
	limit, class, kind := MaxNameLength, userIDClass, SyntaxUserID
	switch f.Target {
	case NoTarget:
		if len(r.Params) > 0 {
			return r.syntax(fieldTargetLength, SyntaxExtra)
		}
		return nil
	case ListTarget, StatusTarget:
		limit, class, kind = MaxListLength, listNameClass, SyntaxListName
	}
	switch {
	case r.Target == "":
		return r.syntax(FieldTarget, SyntaxTooShort)
	case len(r.Target) > limit:
		return r.syntax(FieldTarget, SyntaxTooLong)
	case f.Target == StatusTarget && r.Target == "*":
		return nil
	case strings.HasPrefix(r.Target, ":") && class == listNameClass:
		return r.syntax(FieldTarget, SyntaxColon)
	case !inClass(r.Target, class):
		return r.syntax(FieldTarget, kind)
	}
	return nil
}

// The characters of user ids and of list names besides letters and digits.
const (
	userIDClass   = "@#$+-:"
	listNameClass = "@#$+-:_"
)

// ValidUserID reports whether name can be sent as a user id: 1 to 8 characters
// without blanks and control characters. z/VM decides whether it is one.
func ValidUserID(name string) bool {
	return name != "" && len(name) <= MaxUserLength && printable(name)
}

// inClass reports whether s has only capital letters, digits and the characters of extra.
func inClass(s, extra string) bool {
	return strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"+extra) == ""
}

// FenceCause returns what the refusal means for a fence device, or 0.
func (e *ResultError) FenceCause() fence.Cause {
	switch name, _ := Describe(e.Function, e.Return, e.Reason); name {
	case "BAD_USER_PW":
		return fence.CauseBadPassword
	case "PW_EXPIRED":
		return fence.CausePasswordExpired
	case "NOT_AUTH_ESM":
		return fence.CauseSecurityManagerDenies
	case "ESM_FAIL", "PW_CHECK_FAIL":
		return fence.CauseSecurityManagerFailed
	case "NOT_AUTH_SERVER", "AUTHFILE_MISSING":
		return fence.CauseNotInAuthList
	}
	return 0
}
