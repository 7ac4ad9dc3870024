// The response of /v1/overview, which every page uses. The OpenAPI document describes the fields.
import { createContext } from "preact";
import { useContext } from "preact/hooks";

export interface Overview {
  time: string;
  name: string;
  health: "healthy" | "degraded" | "unhealthy" | "error" | "unknown";
  causes: string[];
  caller: Caller;
  members: Member[];
  recent_outages?: string[];
  store?: Store;
  started?: string;
}

export interface Caller {
  auth_enabled: boolean;
  guest_access?: { read: string; write: string };
  name: string;
  root: boolean;
  v2: Permission[];
  v3: Permission[];
}

/** A v2 pattern or a v3 range, in base64. */
export interface Permission {
  key: string;
  range_end?: string;
  read: boolean;
  write: boolean;
}

export interface Member {
  id: string;
  name: string;
  peer_urls: string[];
  client_urls: string[];
  /** The server never reports "unknown"; see withoutHealth. */
  state: "alive" | "lagging" | "failed" | "unknown";
  leader: boolean;
  voter: boolean;
  replication?: { term: number; lag: number; last_contact_ms: number };
}

export interface Store {
  size_bytes: number;
  quota_bytes: number;
  v2_keys: number;
  v3_keys: number;
  leases: number;
  index: string;
  revision: string;
  last_backup?: string;
  last_snapshot?: string;
  recoverable_until?: string;
  backup_end_unknown?: boolean;
}

/** Removes the claims that an outdated overview cannot support. */
export const withoutHealth = (overview: Overview): Overview => ({
  ...overview,
  health: "unknown",
  causes: [],
  recent_outages: [],
  members: overview.members.map((member) => ({ ...member, state: "unknown", leader: false, replication: undefined })),
});

/** Returns the descriptions of the members whose clocks differ from the clock of the connected member. */
export const clockSkewOf = ({ causes }: Overview) => causes.filter((cause) => cause.startsWith("the clock of "));

export const OverviewContext = createContext<Overview>(null!);

/** Returns the latest overview. The component is rendered again with each new one. */
export const useOverview = () => useContext(OverviewContext);

/** Returns the name of a member, or its ID if it has not started yet. */
export const nameOf = (member: { id: string; name?: string }) => member.name || member.id;
