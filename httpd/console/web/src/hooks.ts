import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type Bytes, percentDecode } from "./bytes";

export interface Loaded<T> {
  /** The result of the last successful attempt, unless access has been denied since. */
  data?: T;
  /** The error of the last attempt. */
  error?: Error;
}

const reloads = new EventTarget();

/** Makes every useLoad fetch its data again, because the user has changed something. */
export const reloadAll = () => reloads.dispatchEvent(new Event("reload"));

/**
 * Calls load when a dependency changes and after reloadAll. If there is an interval, it also calls load again after that many
 * milliseconds, except while the tab is hidden.
 *
 * The console polls instead of watching. The cost of a watch grows with the rate of writes, and each watch would occupy one
 * of the six connections that a browser allows for all its tabs.
 */
export function useLoad<T>(load: (signal: AbortSignal) => Promise<T>, dependencies: unknown[], interval?: number): Loaded<T> {
  const key = JSON.stringify(dependencies);
  const [state, setState] = useState<Loaded<T> & { key: string }>({ key });
  const latest = useRef(load);
  latest.current = load;
  useLayoutEffect(() => {
    let timer: number | undefined;
    let attempt: AbortController | undefined;
    const stop = () => (clearTimeout(timer), attempt?.abort());
    const run = async () => {
      stop();
      const { signal } = (attempt = new AbortController());
      const result = await latest.current(AbortSignal.any([signal, AbortSignal.timeout(interval ? 5000 : 30_000)])).then(
        (data) => ({ data, error: undefined }),
        (error) => ({ error, ...(error.status === 403 && { data: undefined }) }),
      );
      if (signal.aborted) return;
      setState((old) => ({ ...(old.key === key && old), ...result, key }));
      if (interval) timer = setTimeout(() => document.hidden || run(), interval);
    };
    const resume = () => interval && !document.hidden && run();
    const mounted = new AbortController();
    reloads.addEventListener("reload", run, { signal: mounted.signal });
    document.addEventListener("visibilitychange", resume, { signal: mounted.signal });
    run();
    return () => (stop(), mounted.abort());
  }, [key, interval]);
  return state.key === key ? state : {};
}

/** Runs changes that the user requests, and tracks whether one is running or has failed. */
export function useAction() {
  const [state, setState] = useState<{ busy: boolean; error?: Error }>({ busy: false });
  const run = async (action: () => Promise<unknown>) => {
    setState({ busy: true });
    try {
      await action();
      setState({ busy: false });
    } catch (error) {
      setState({ busy: false, error: error as Error });
    }
    reloadAll();
  };
  return { ...state, run };
}

/** Returns a text once it has stopped changing, so that typing does not send a request for each character. */
export function useDebounced(text: string) {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), 200);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

/** Renders the component again at an interval in milliseconds. */
export function useTicker(interval: number) {
  const [, setTicks] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTicks((n) => n + 1), interval);
    return () => clearInterval(timer);
  }, [interval]);
}

export interface Route {
  path: string[];
  parameters: Record<string, Bytes | undefined>;
}

/** Returns the location after the "#", such as /keys/v2?key=/a. */
export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash);
  useLayoutEffect(() => {
    const update = () => setHash(location.hash);
    addEventListener("hashchange", update);
    return () => removeEventListener("hashchange", update);
  }, []);
  const [path, parameters = ""] = hash.slice(2).split("?");
  return { path: path.split("/"), parameters: Object.fromEntries(parameters.split("&").map((pair) => pair.split("=").map(percentDecode))) };
}
