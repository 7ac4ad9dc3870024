// Live charts, computed from the counters in consecutive overviews.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatClock, formatCompact, formatLatency } from "./format";
import type { Counters, Histogram, Overview } from "./overview";

/** The period that the charts show, in seconds. */
const period = 120;

export interface Sample extends Counters {
  /** Unix time in seconds. */
  time: number;
  /** The number of changes to v2 and v3 keys in the whole cluster. */
  changes: number;
}

/** Adds an overview to the samples. They start again if the counters belong to another process. */
export function withSample(samples: Sample[], { time, counters, store }: Overview): Sample[] {
  const now = Date.parse(time) / 1000;
  const last = samples.at(-1);
  // A reload after a change can follow a regular sample immediately, which would give a noisy rate.
  if (!counters || !store || (last && Math.abs(now - last.time) < 0.5)) return samples;
  const kept = samples.filter((s) => s.started === counters.started && s.time < now && s.time > now - period - 2);
  return [...kept, { ...counters, time: now, changes: Number(store.index) + Number(store.revision) }];
}

const sum = (counts: number[]) => counts.reduce((a, b) => a + b, 0);

/** Estimates a quantile in milliseconds, by linear interpolation within its bucket. It returns null without observations. */
function quantile(q: number, before: Histogram, after: Histogram): number | null {
  const counts = after.counts.map((count, i) => count - before.counts[i]);
  let rank = q * sum(counts);
  for (const [i, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const lower = after.bounds_ns[i - 1] ?? 0;
      return (lower + ((after.bounds_ns[i] ?? lower) - lower) * (rank / count)) / 1e6;
    }
    rank -= count;
  }
  return null;
}

interface Series {
  label: string;
  value: (before: Sample, after: Sample) => number | null;
}

const rate = (label: string, total: (s: Sample) => number): Series => ({
  label,
  value: (before, after) => Math.max(total(after) - total(before), 0) / (after.time - before.time),
});

const quantiles = (name: "requests" | "fsyncs"): Series[] =>
  [50, 99].map((p) => ({ label: `p${p}`, value: (before, after) => quantile(p / 100, before[name], after[name]) }));

export const Charts = ({ samples }: { samples: Sample[] }) => (
  <div class="charts">
    <Chart
      title="Requests per second"
      samples={samples}
      format={formatCompact}
      series={[rate("This member", (s) => sum(s.requests.counts)), rate("Cluster writes", (s) => s.changes)]}
    />
    <Chart title="Request latency" samples={samples} format={formatLatency} series={quantiles("requests")} />
    <Chart title="Disk sync time" samples={samples} format={formatLatency} series={quantiles("fsyncs")} />
    <Chart title="Watches" samples={samples} format={formatCompact} series={[{ label: "Open", value: (_, s) => s.watches }]} integers />
  </div>
);

interface ChartProps {
  title: string;
  samples: Sample[];
  series: Series[];
  format: (value: number) => string;
  integers?: boolean;
}

/** The colors of the series, which have enough contrast in both themes. They match .series-N in style.css. */
const colors = ["#14a394", "#8b7cf6"];

/** Rounds up to a number whose half is also a round number. */
function roundUp(value: number) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return magnitude * [1, 2, 4, 6, 8, 10].find((factor) => factor * magnitude >= value)!;
}

function Chart({ title, samples, series, format, integers }: ChartProps) {
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [hovered, setHovered] = useState<number>();
  const values = series.map(({ value }) => samples.slice(1).map((sample, i) => value(samples[i], sample)));
  const idle = values.flat().every((value) => value === null);
  const show = (value?: number | null) => (value == null ? "–" : format(value));

  useLayoutEffect(() => {
    const target = element.current!;
    const axis = { stroke: () => getComputedStyle(target).color, font: "11px Inter, system-ui, sans-serif", ticks: { show: false }, gap: 4 };
    const size = () => ({ width: target.clientWidth, height: target.clientHeight });
    const options: uPlot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx ?? undefined)] },
      padding: [8, 22, 0, 0],
      scales: { x: { time: false, range: (_, min, max) => [Math.min(min, max - 20), max] }, y: { range: (_, __, max) => [0, roundUp(max || 1)] } },
      axes: [
        { ...axis, size: 26, gap: 10, grid: { show: false }, space: 70, incrs: [10, 30, 60], values: (_, ticks) => ticks.map((t) => formatClock(1000 * t)) },
        {
          ...axis,
          size: (_, labels) => 12 + 6.5 * Math.max(1, ...(labels ?? []).map((label) => label.length)),
          splits: (_, __, ___, max) => (integers && max % 2 ? [0, max] : [0, max / 2, max]),
          grid: { stroke: "#8882", width: 1 },
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [
        {},
        ...series.map((_, i) => ({ stroke: colors[i], width: 1.5, fill: i ? undefined : `${colors[i]}22`, points: { show: false }, spanGaps: true })),
      ],
    };
    const chart = (plot.current = new uPlot(options, [[], ...series.map(() => [])], target));
    const observer = new ResizeObserver(() => chart.setSize(size()));
    observer.observe(target);
    return () => (observer.disconnect(), chart.destroy());
  }, []);
  useLayoutEffect(() => plot.current!.setData([samples.slice(1).map((s) => s.time), ...values]), [samples]);

  return (
    <figure class="card chart">
      <figcaption>
        <h3>
          {title} {hovered !== undefined && samples[hovered + 1] && <span class="muted">{formatClock(1000 * samples[hovered + 1].time)}</span>}
        </h3>
        <div class="legend">
          {series.map(({ label }, i) => (
            <span class={`series-${i}`}>
              {label} <strong>{show(values[i].at(hovered ?? -1))}</strong>
            </span>
          ))}
        </div>
      </figcaption>
      <div class={`plot ${idle ? "idle" : ""}`} ref={element} aria-hidden="true" />
      {idle && <p class="placeholder">{samples.length < 2 ? "Collecting data…" : "No activity"}</p>}
    </figure>
  );
}
