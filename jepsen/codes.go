package jepsen

// Error codes of the v2 API, as recorded in operations.
const (
	CodeKeyNotFound  = 100
	CodeTestFailed   = 101
	CodeNotFile      = 102
	CodeNotDir       = 104
	CodeNodeExist    = 105
	CodeRootReadOnly = 107
	CodeDirNotEmpty  = 108
	CodeUnauthorized = 110
	CodeInvalidField = 209
	CodeRaftInternal = 300
	CodeEventCleared = 401
	CodeQuota        = 1005
)
