// Charts of the last hour of a member's activity, with the outages that it has observed.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { request } from "./api";
import { Choice } from "./controls";
import { formatClock, formatCompact, formatLatency, timeZone } from "./format";
import { useLoad } from "./hooks";
import { useOverview } from "./overview";
import type { ClusterEvent } from "./timeline";

/** The periods that the charts can show, in seconds. */
const periods: Record<string, number> = { "5 min": 300, "15 min": 900, "1 hour": 3600 };

/** The response of /v1/overview/activity. */
interface Activity {
  interval_seconds: number;
  samples: Sample[];
}

interface Sample {
  /** Unix time in seconds. */
  time: number;
  requests?: number;
  writes?: number;
  watches?: number;
  latency_ms?: { p50: number; p99: number };
  fsync_ms?: { p50: number; p99: number };
}

interface Series {
  label: string;
  value: (sample: Sample) => number | undefined;
}

/** The data that all charts share. The range is in Unix seconds. */
interface View {
  range: [from: number, to: number];
  samples: Sample[];
  outages: ClusterEvent[];
}

const seconds = (time: string) => Date.parse(time) / 1000;

const quantiles = (name: "latency_ms" | "fsync_ms"): Series[] => (["p50", "p99"] as const).map((label) => ({ label, value: (s) => s[name]?.[label] }));

/** Inserts an empty sample wherever some are missing, which interrupts the lines. */
const withGaps = ({ samples, interval_seconds }: Activity): Sample[] =>
  samples.flatMap((s, i) => (i > 0 && s.time - samples[i - 1].time > 2 * interval_seconds ? [{ time: s.time - interval_seconds }, s] : [s]));

export function Charts({ outages }: { outages: ClusterEvent[] }) {
  const { name, time, started } = useOverview();
  const { data } = useLoad((signal) => request<Activity>("GET", "/v1/overview/activity", { signal }), [], 5000);
  const [chosen, setChosen] = useState<string>();
  const now = seconds(time);
  // By default, use the shortest period that shows everything.
  const oldest = Math.min(seconds(started!), ...outages.map((outage) => seconds(outage.time)));
  const period = chosen ?? Object.keys(periods).find((label) => now - periods[label] <= oldest) ?? "1 hour";
  const from = now - periods[period];
  const view: View = {
    range: [from, now],
    samples: data ? withGaps(data).filter((s) => s.time >= from) : [],
    outages: outages.filter((outage) => seconds(outage.end ?? time) > from),
  };
  return (
    <>
      <div class="section toolbar activity">
        <h2>
          Activity on {name}{" "}
          <span class="muted">
            {seconds(started!) > from ? `Since it started at ${formatClock(Date.parse(started!))},` : "Times are"} in {timeZone}
          </span>
        </h2>
        <div class="legend">
          {view.outages.some(({ kind }) => kind === "unreachable") && <span class="unreachable">Member unreachable</span>}
          {view.outages.some(({ kind }) => kind === "no_leader") && <span class="no_leader">No leader</span>}
        </div>
        <a href="#/clients">Load on all members</a>
        <Choice label="Period" options={Object.keys(periods)} value={period} onChange={setChosen} />
      </div>
      <div class="charts">
        <Chart
          title="Requests per second"
          view={view}
          format={formatCompact}
          series={[
            { label: "This member", value: (s) => s.requests },
            { label: "Cluster writes", value: (s) => s.writes },
          ]}
        />
        <Chart title="Request latency" view={view} format={formatLatency} series={quantiles("latency_ms")} />
        <Chart title="Disk sync time" view={view} format={formatLatency} series={quantiles("fsync_ms")} />
        <Chart title="Watches" view={view} format={formatCompact} series={[{ label: "Open", value: (s) => s.watches }]} integers />
      </div>
    </>
  );
}

/** Shades the outages, with the loss of the leader on top. The colors match .legend in style.css. */
function drawOutages(chart: uPlot, { outages, range: [from, to] }: View) {
  const { ctx, bbox } = chart;
  const x = (time: number) => bbox.left + (bbox.width * (Math.min(Math.max(time, from), to) - from)) / (to - from);
  ctx.save();
  for (const [kind, color] of Object.entries({ unreachable: "#e0a03050", no_leader: "#e5484d70" })) {
    ctx.fillStyle = color;
    for (const { time, end } of outages.filter((outage) => outage.kind === kind)) {
      const left = x(seconds(time));
      const width = Math.max(x(end ? seconds(end) : to) - left, 3 * devicePixelRatio); // a short outage stays visible
      ctx.clearRect(left, bbox.top, width, bbox.height);
      ctx.fillRect(left, bbox.top, width, bbox.height);
    }
  }
  ctx.restore();
}

/** Returns the indexes of the values that have no neighbor, and so are not part of a line. */
const isolatedPoints = ({ data }: uPlot, series: number) =>
  [...data[series]].flatMap((value, i, all) => (value != null && all[i - 1] == null && all[i + 1] == null ? [i] : []));

interface ChartProps {
  title: string;
  view: View;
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

function Chart({ title, view, series, format, integers }: ChartProps) {
  const { samples } = view;
  const latest = useRef(view);
  latest.current = view;
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const [hovered, setHovered] = useState<number>();
  const values = series.map(({ value }) => samples.map((sample) => value(sample) ?? null));
  const idle = view.outages.length === 0 && values.flat().every((value) => value === null);
  const show = (value?: number | null) => (value == null ? "–" : format(value));

  useLayoutEffect(() => {
    const target = element.current!;
    const axis = { stroke: () => getComputedStyle(target).color, font: "11px Inter, system-ui, sans-serif", ticks: { show: false }, gap: 4 };
    const size = () => ({ width: target.clientWidth, height: target.clientHeight });
    const options: uPlot.Options = {
      ...size(),
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      hooks: { drawClear: [(chart) => drawOutages(chart, latest.current)], setCursor: [({ cursor }) => setHovered(cursor.idx ?? undefined)] },
      padding: [8, 22, 0, 0],
      scales: { x: { time: false, range: () => latest.current.range }, y: { range: (_, __, max) => [0, roundUp(max || 1)] } },
      axes: [
        {
          ...axis,
          size: 26,
          gap: 10,
          grid: { show: false },
          space: 50,
          incrs: [60, 120, 300, 600, 900, 1800],
          values: (_, ticks) => ticks.map((t) => formatClock(1000 * t).slice(0, 5)),
        },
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
        ...series.map((_, i) => ({
          stroke: colors[i],
          width: 1.5,
          fill: i ? undefined : `${colors[i]}22`,
          points: { show: false, size: 3, fill: colors[i], filter: isolatedPoints },
        })),
      ],
    };
    const chart = (plot.current = new uPlot(options, [[], ...series.map(() => [])], target));
    const observer = new ResizeObserver(() => chart.setSize(size()));
    observer.observe(target);
    return () => (observer.disconnect(), chart.destroy());
  }, []);
  useLayoutEffect(() => plot.current!.setData([samples.map((s) => s.time), ...values]), [view]);

  return (
    <figure class="card chart">
      <figcaption>
        <h3>
          {title} {hovered !== undefined && samples[hovered] && <span class="muted">{formatClock(1000 * samples[hovered].time)}</span>}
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
      {idle && <p class="placeholder">{samples.length === 0 ? "Collecting data…" : "No activity"}</p>}
    </figure>
  );
}
