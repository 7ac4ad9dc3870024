package metrics

import (
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/node"
)

// family describes one metric: its name, its meaning, and how its values are read from a scrape.
type family struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
	collect    func(s *scrape, emit emit)
	// histogram replaces kind and collect for histograms. Its values are multiplied by unit.
	histogram func(s *scrape, emit func(h node.Histogram, labels ...string))
	unit      float64
}

// emit receives one sample of a family and its label values.
type emit func(value float64, labels ...string)

func counter(name, help string, read func(s *scrape) uint64) family {
	return family{
		name:    name,
		help:    help,
		kind:    prometheus.CounterValue,
		collect: func(s *scrape, emit emit) { emit(float64(read(s))) },
	}
}

func gauge(name, help string, read func(s *scrape) uint64) family {
	return family{
		name:    name,
		help:    help,
		kind:    prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(float64(read(s))) },
	}
}

func histogram(name, help string, unit float64, read func(s *scrape) node.Histogram) family {
	return family{
		name:      name,
		help:      help,
		unit:      unit,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) { emit(read(s)) },
	}
}

// info returns a gauge that is always 1, and has its information in a label. It has no sample if the label is empty.
func info(name, help, label string, read func(s *scrape) string) family {
	return family{
		name:   name,
		help:   help,
		kind:   prometheus.GaugeValue,
		labels: []string{label},
		collect: func(s *scrape, emit emit) {
			if value := read(s); value != "" {
				emit(1, value)
			}
		},
	}
}

// flagGauge returns a gauge that is 1 or 0.
func flagGauge(name, help string, read func(s *scrape) bool) family {
	return gauge(name, help, func(s *scrape) uint64 { return uint64(boolValue(read(s))) })
}

// bounded returns two gauges for a queue or table: its current size and its limit. If unit is not empty, it is appended
// to both names.
func bounded(name, unit, help string, read func(s *scrape) node.Gauge) []family {
	if unit != "" {
		unit = "_" + unit
	}
	return []family{
		gauge(name+unit, help, func(s *scrape) uint64 { return read(s).Now }),
		gauge(name+"_limit"+unit, "Limit for "+name+unit+".", func(s *scrape) uint64 { return read(s).Limit }),
	}
}

// boundedWithRejections is like bounded, but adds a counter of rejections.
func boundedWithRejections(name, unit, help string, read func(s *scrape) node.Gauge) []family {
	pair := bounded(name, unit, help, read)
	return append(pair,
		counter(name+"_refused_total", "Number of rejections due to reaching "+pair[1].name+".",
			func(s *scrape) uint64 { return read(s).Rejected }))
}

// families returns Holdfast's own metrics, excluding the process and Go runtime metrics.
func families() []family { return slices.Concat(nodeFamilies, memberFamilies) }

// Every node exports nodeFamilies. Only members export memberFamilies.
var (
	nodeFamilies   = slices.Concat(infoFamilies, httpFamilies, etcdNodeFamilies, grpcFamilies)
	memberFamilies = slices.Concat(memberInfoFamilies, watchFamilies, replicaFamilies, raftFamilies, storeFamilies,
		peerFamilies, etcdServerFamilies, etcdStoreFamilies, etcdDiskFamilies, etcdPeerFamilies)
)

type collector struct {
	families []family
	descs    []*prometheus.Desc // parallel to families
	read     func() scrape
}

func newCollector(read func() scrape) *collector {
	c := &collector{families: families(), read: read}
	for _, f := range c.families {
		c.descs = append(c.descs, prometheus.NewDesc(f.name, f.help, f.labels, nil))
	}
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	s := c.read()
	for i, f := range c.families {
		// The member families come last, so a node that is not a member has nothing more to export.
		isMemberFamily := i >= len(nodeFamilies)
		if isMemberFamily && s.member == nil {
			return
		}
		if f.histogram != nil {
			f.histogram(&s, func(h node.Histogram, labels ...string) {
				out <- constHistogram(c.descs[i], h, f.unit, labels...)
			})
			continue
		}
		f.collect(&s, func(value float64, labels ...string) {
			out <- constMetric(c.descs[i], f.kind, value, labels)
		})
	}
}

// constMetric returns a metric. Labels such as a member's name may contain invalid UTF-8, which is
// replaced. The text format escapes everything else.
func constMetric(desc *prometheus.Desc, kind prometheus.ValueType, value float64, labels []string) prometheus.Metric {
	validLabels := make([]string, len(labels))
	for i, label := range labels {
		validLabels[i] = strings.ToValidUTF8(label, "\uFFFD")
	}
	m, err := prometheus.NewConstMetric(desc, kind, value, validLabels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}

// constHistogram converts h to a Prometheus histogram, whose buckets are cumulative. It multiplies the bounds and the
// sum by unit.
func constHistogram(desc *prometheus.Desc, h node.Histogram, unit float64, labels ...string) prometheus.Metric {
	buckets := make(map[float64]uint64, len(h.Bounds))
	cumulative := uint64(0)
	for i, inBucket := range h.Counts {
		cumulative += inBucket
		if i < len(h.Bounds) { // the last bucket has no upper bound
			buckets[float64(h.Bounds[i])*unit] = cumulative
		}
	}
	m, err := prometheus.NewConstHistogram(desc, cumulative, float64(h.Sum)*unit, buckets, labels...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
