package note

// The probes that a first-start drill reports.
const (
	ProbeDataLoaded         = "initial data loaded"
	ProbeLoaderDeposed      = "leader deposed while loading the initial data"
	ProbeLeaderLacksSetting = "first leader lacks initial data or users file"
	ProbeRestoredClosed     = "restored cluster started with a users file"
)
