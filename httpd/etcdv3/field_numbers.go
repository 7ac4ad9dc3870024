package etcdv3

// The field numbers of the messages that are encoded or scanned by hand, from etcd's rpc.proto, kv.proto, v3lock.proto
// and v3election.proto.
const (
	// Every response
	fieldHeader = 1

	// ResponseHeader
	fieldHeaderClusterID = 1
	fieldHeaderMemberID  = 2
	fieldHeaderRevision  = 3
	fieldHeaderRaftTerm  = 4

	// KeyValue
	fieldKVKey            = 1
	fieldKVCreateRevision = 2
	fieldKVModRevision    = 3
	fieldKVVersion        = 4
	fieldKVValue          = 5
	fieldKVLease          = 6

	// RangeResponse
	fieldRangeKVs   = 2
	fieldRangeMore  = 3
	fieldRangeCount = 4

	// RangeStreamResponse
	fieldRangeStreamResponse = 1

	// PutResponse
	fieldPutPrevKV = 2

	// DeleteRangeResponse
	fieldDeleteDeleted = 2
	fieldDeletePrevKVs = 3

	// TxnRequest
	fieldTxnCompare = 1

	// RequestOp
	fieldRequestTxn = 4

	// TxnResponse
	fieldTxnSucceeded = 2
	fieldTxnResponses = 3

	// ResponseOp
	fieldResponseRange       = 1
	fieldResponsePut         = 2
	fieldResponseDeleteRange = 3
	fieldResponseTxn         = 4

	// WatchResponse
	fieldWatchID       = 2
	fieldWatchFragment = 7
	fieldWatchEvents   = 11

	// Event
	fieldEventType   = 1
	fieldEventKV     = 2
	fieldEventPrevKV = 3

	// LeaseTimeToLiveResponse
	fieldTimeToLiveID         = 2
	fieldTimeToLiveTTL        = 3
	fieldTimeToLiveGrantedTTL = 4
	fieldTimeToLiveKeys       = 5

	// LockResponse
	fieldLockKey = 2

	// CampaignResponse
	fieldCampaignLeader = 2

	// LeaderKey
	fieldLeaderKeyName  = 1
	fieldLeaderKeyKey   = 2
	fieldLeaderKeyRev   = 3
	fieldLeaderKeyLease = 4

	// LeaderResponse
	fieldLeaderKV = 2
)
