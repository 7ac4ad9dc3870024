package plan

import "time"

// runKind holds the numbers in which traffic runs and fault runs differ.
type runKind struct {
	// durationFactor multiplies Options.Duration.
	durationFactor time.Duration
	// clusterSizes lists each size as often as it is to be drawn. Larger clusters cost more, and behave much the same.
	clusterSizes []int
	// maxWorkloads limits the workloads that modify keys.
	maxWorkloads int
	// The shares of the runs that may have the most expensive workloads.
	v3Percent, usersPercent, pollPercent int
	// highestRate bounds the product of the operations per second and the nodes. longestGap bounds the mean gap between
	// episodes. Seeds draw at least a quarter of each.
	highestRate int64
	longestGap  time.Duration
	// longestDegradationGap bounds the mean interval between degradations, which prolong every recovery.
	longestDegradationGap time.Duration
	// The shares of the runs that have a formation, a fault at startup, and a slowdown.
	formationPercent, startupFaultPercent, slowdownPercent int
	// membershipPercent is the share of the episodes that change the membership, in runs that allow that.
	membershipPercent int
}

var (
	// trafficRun spends its CPU time on client requests.
	trafficRun = runKind{
		durationFactor:        1,
		clusterSizes:          []int{1, 1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 4, 5, 5, 5, 7},
		maxWorkloads:          maxWorkloads,
		v3Percent:             80,
		usersPercent:          50,
		pollPercent:           23,
		highestRate:           600,
		longestGap:            700 * time.Millisecond,
		longestDegradationGap: 3 * time.Second,
		formationPercent:      22,
		startupFaultPercent:   30,
		slowdownPercent:       20,
		membershipPercent:     65,
	}
	// faultRun spends its CPU time on elections, restarts and membership changes.
	faultRun = runKind{
		durationFactor:        2,
		clusterSizes:          []int{3, 3, 3, 3, 3, 3, 3, 3, 4, 5},
		maxWorkloads:          1,
		v3Percent:             55,
		usersPercent:          15,
		pollPercent:           10,
		highestRate:           64,
		longestGap:            200 * time.Millisecond,
		longestDegradationGap: 8 * time.Second,
		formationPercent:      35,
		startupFaultPercent:   65,
		slowdownPercent:       10,
		membershipPercent:     75,
	}
)

// faultRunPercent is the share of the fault runs that gives both kinds about the same CPU time.
const faultRunPercent = 63

// IsFaultRun reports whether the seed selects a run with little traffic and many faults. It never does if the options specify
// the traffic or the faults.
func (o *Options) IsFaultRun() bool {
	return !o.specifiesTrafficOrFaults() && !o.hasDefaultSettings() && seed(o.Seed).enables("fault run", faultRunPercent)
}

func (o *Options) specifiesTrafficOrFaults() bool {
	return o.Workloads != nil || o.OpsPerSecond != 0 || o.Faults != nil || o.Pace != 0
}

func (o *Options) kind() runKind {
	if o.IsFaultRun() {
		return faultRun
	}
	return trafficRun
}
