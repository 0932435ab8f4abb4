package zvmsim

// These are the return codes (rc) of SMAPI that the simulator gives, each followed by its reason codes (rs).
// smapi.Describe explains them.
const (
	rcOK               = 0
	rsInactive         = 12
	rsEmpty            = 28
	rsOperationDone    = 100
	rsOperationRunning = 104
	rsOperationFailed  = 108

	rcWarning        = 4
	rsUnknownRequest = 4
	rsNoRelocation   = 3001
	rsNotInSSI       = 3008

	rcError          = 8
	rsNotThere       = 8
	rsOwnerNotActive = 12
	rsSSINotStable   = 3006

	rcSyntax = 24

	rcNotAuthorized      = 100
	rsBySecurityManager  = 8
	rsByDirectoryManager = 12
	rsByAuthList         = 16

	rcNoAuthList = 104

	rcEntryExists = 108

	rcNoEntry = 112

	rcBadPassword = 120

	rcPasswordExpired = 128

	rcImage              = 200
	rsNoImage            = 4
	rsAlreadyActive      = 8
	rsNotActive          = 12
	rsBeingDeactivated   = 16
	rsNoList             = 24
	rsSomeNotActivated   = 28
	rsSomeNotDeactivated = 32
	rsForceTimeTooLong   = 36
	rsSomeNotRecycled    = 36

	rcDirectoryEntry = 400
	rsNotDefined     = 4

	rcDirectoryManager = 500
	rsUnavailable      = 8

	rcAsync = 592

	rcServer          = 900
	rsNotImplemented  = 4
	rsNoWorker        = 8
	rsUnknownFunction = 12
)
