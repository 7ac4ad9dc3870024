// Formatting of numbers, sizes and times.

export const formatCount = (n: number) => n.toLocaleString("en-US");

export const plural = (n: number, noun: string) => `${formatCount(n)}\u00a0${noun}${n === 1 ? "" : "s"}`;

const threeDigits = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 }).format;

export const formatCompact = new Intl.NumberFormat("en-US", { notation: "compact" }).format;

export function formatSize(bytes: number): string {
  const unit = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 4);
  return unit === 0 ? `${bytes}\u00a0B` : `${threeDigits(bytes / 1024 ** unit)}\u00a0${["KiB", "MiB", "GiB", "TiB"][unit - 1]}`;
}

export const formatLatency = (ms: number) => (ms >= 1000 ? `${formatCompact(ms / 1000)} s` : `${formatCompact(ms)} ms`);

/** Formats a duration with its two largest units, such as "3m 20s". */
export function formatDuration(ms: number): string {
  const s = Math.max(Math.ceil(ms / 1000), 0);
  const parts = [`${Math.floor(s / 86400)}d`, `${Math.floor(s / 3600) % 24}h`, `${Math.floor(s / 60) % 60}m`, `${s % 60}s`];
  const first = s === 0 ? 3 : parts.findIndex((part) => parseInt(part) > 0);
  return parts.slice(first, first + 2).join(" ");
}

/** Returns the seconds in a text such as "90" or "1h 30m". */
export function parseDuration(text: string): number {
  const units: Record<string, number> = { "": 1, s: 1, m: 60, h: 3600, d: 86400 };
  const seconds = [...text.matchAll(/(\d+)([smhd]?)/g)].reduce((sum, [, count, unit]) => sum + Number(count) * units[unit], 0);
  if (!/^(\d+[smhd] ?)*\d*$/.test(text.trim()) || seconds === 0) throw new Error("Enter a positive number of seconds, or a duration such as 90s, 5m or 30d.");
  return seconds;
}

/** Converts a time such as 14:05 to today's timestamp in the browser's time zone. It returns other texts unchanged. */
export function resolveClock(text: string): string {
  const [, hours, minutes, seconds = "0"] = text.match(/^([01]?\d|2[0-3]):([0-5]\d)(?::([0-5]\d))?$/) ?? [];
  if (!hours) return text;
  const time = new Date().setHours(Number(hours), Number(minutes), Number(seconds), 0);
  const matches = (at: number) => new Date(at).getHours() === Number(hours) && new Date(at).getMinutes() === Number(minutes);
  // Of two equal local times, setHours chooses the first.
  const setBack = (new Date(time + 86_400_000).getTimezoneOffset() - new Date(time).getTimezoneOffset()) * 60_000;
  const problem = !matches(time) ? "does not occur" : setBack > 0 && matches(time + setBack) ? "occurs twice" : "";
  if (problem) throw new Error(`${text} ${problem} today in ${timeZone}, because of daylight saving time. Enter a revision or a duration.`);
  return new Date(time).toISOString();
}

/** Formats the distance between two timestamps, such as "5 minutes ago" or "in 30 days". */
export function formatRelative(time: string, now: string): string {
  const s = (Date.parse(time) - Date.parse(now)) / 1000;
  const units = [
    ["day", 86400],
    ["hour", 3600],
    ["minute", 60],
    ["second", 1],
  ] as const;
  const [unit, length] = units.find(([, length]) => Math.abs(s) >= length) ?? [];
  return unit && length ? new Intl.RelativeTimeFormat("en-US").format(Math.trunc(s / length), unit) : "just now";
}

export const formatTime = (time: string | number) => new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

export const timeZone = new Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Formats the time of day, for a list whose heading has the time zone. */
export const formatClock = (time: number) => new Date(time).toLocaleTimeString("en-GB");

export const formatZonedClock = (time: number) => new Date(time).toLocaleTimeString("en-GB", { timeZoneName: "short" });

/** Turns one of the server's messages into a sentence. */
export const sentence = (message: string) => message.replace(/^(?!v\d)./, (c) => c.toUpperCase()) + (/[.?]$/.test(message) ? "" : ".");
