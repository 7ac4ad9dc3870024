// The cluster's elections, membership changes, restores and outages.
import { request } from "./api";
import { Card, Time } from "./controls";
import { formatClock, plural, sentence, timeZone } from "./format";
import { useLoad } from "./hooks";

/** An element of the response of /v1/events. */
export interface ClusterEvent {
  time: string;
  end?: string;
  ongoing?: boolean;
  kind: "elected" | "added" | "started" | "removed" | "restored" | "table_restored" | "unreachable" | "no_leader";
  /** For the root role, it includes the source, the author and the effects of a restore. */
  message: string;
}

export const useClusterEvents = () => useLoad((signal) => request<{ events: ClusterEvent[] }>("GET", "/v1/events", { signal }), [], 2000).data?.events ?? [];

export const isOutage = (event: ClusterEvent) => Boolean(event.end || event.ongoing);

const clock = (time: string) => formatClock(Date.parse(time));

export const Timeline = ({ events }: { events: ClusterEvent[] }) => (
  <Card
    title="Events"
    actions={
      <small>
        {plural(events.length, "event")}, newest first, in {timeZone}
      </small>
    }
  >
    <ol class="timeline" tabIndex={0} aria-label="Recent events">
      {events.toReversed().map((event) => (
        <li class={event.kind}>
          <span>
            {sentence(event.message).slice(0, -1)}
            <small>{event.end ? `From ${clock(event.time)} to ${clock(event.end)}` : `${event.ongoing ? "Since" : "At"} ${clock(event.time)}`}</small>
          </span>
          <Time at={event.time} />
        </li>
      ))}
    </ol>
  </Card>
);
