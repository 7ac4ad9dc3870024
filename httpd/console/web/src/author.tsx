// The origin of a change or a lease.
import { display, encode } from "./bytes";

export interface Author {
  kind: string;
  name?: string;
  /** Only the root role receives it. */
  address?: string;
}

export const AuthorName = ({ author: { kind, name, address } }: { author: Author }) => (
  <>
    <bdi class="author">{kind === "client" ? display(encode(name ?? "anonymous")) : kind}</bdi>
    {address && <span class="muted"> ({display(encode(address))})</span>}
  </>
);
