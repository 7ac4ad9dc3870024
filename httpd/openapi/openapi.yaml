openapi: 3.0.3
info:
  title: Holdfast HTTP API
  version: "0.1"
  description: |
    Send any request to any member, which forwards it to the leader if necessary. The operations with the tag
    "Operations" use a separate port. For an overview, see docs/reference/http-api.md.

    While authentication is enabled, `x-permission` is the permission that an operation requires:

    - `public`: none
    - `per-key`: permission on the affected keys. Requests without credentials use the `guest` role.
    - `user`: any valid credentials
    - `root`: the `root` role

    With `--client-cert-auth`, the common name of a TLS client certificate also identifies a user.

    Status 503 means that a request was not applied. After status 500, a write may have been applied. The v3 gateway
    uses etcd's statuses instead, so check its error message; see docs/reference/guarantees.md.

    A URI is limited to 12 KiB (status 414), and the headers to 16 KiB (431). Except for snapshots, a body is limited to
    4 MiB (413), unless `--max-request-bytes` or `--max-txn-ops` is raised.

    A proxy can send its client's address in the header `X-Holdfast-Client`. The clients behind the proxy then take turns
    within its share of connections and memory.

# Each of these path prefixes is equivalent to the prefix on its right.
x-aliases:
  /db/v1: /api/v1
  /bootstrap: /v1/bootstrap
  /v1/boostrap: /v1/bootstrap
  /v3beta: /v3

servers:
  - {url: /, description: Client port}

security: [{}, {basic: []}, {bearer: []}, {consulToken: []}, {queryToken: []}]

tags:
  - {name: Keys, description: "The v2 key space, a tree of directories and keys."}
  - {name: Storage, description: The storage quota and the space that keys use.}
  - {name: Members, description: Cluster membership.}
  - {name: Authentication, description: "Users, roles and tokens."}
  - {name: Status, description: "Health, version and statistics."}
  - {name: Backups, description: "Snapshots of the entire store, and backups of individual tables."}
  - {name: Secrets, description: Encrypted configuration values. They can be changed only while the cluster has one voter.}
  - {name: Nodes, description: "Nodes and Raft, in Consul's formats."}
  - {name: Bootstrap, description: "Cluster formation, in Redis Enterprise's formats."}
  - {name: Operations, description: "Health checks, metrics and debugging."}
  - {name: Diagnosis, description: "The history of keys, leases, locks, load and past outages; see docs/guides/diagnosis.md."}
  - {name: Console, description: "Read-only endpoints for the web console. They are not served with `--ui=false`."}
  - name: v3
    description: >-
      The JSON gateway of the etcd v3 API. Bytes are encoded in base64, 64-bit integers are
      strings, and responses omit zero values. A stream has one JSON object per line. Its request body may contain several
      requests, and must be complete before the response begins. To send requests while a stream is open, connect to the
      same path with a WebSocket, in which each message is one request or response. Pass a token in the `Authorization`
      header, or as the subprotocols `Bearer, TOKEN`.

paths:
  /v2/keys/{key}:
    parameters:
      - name: key
        in: path
        required: true
        description: >-
          The path of the key, such as `app/color`. Its slashes may be sent as they are or as `%2F`. An empty path selects
          the root directory.
        schema: {type: string}
    get:
      operationId: getKey
      tags: [Keys]
      summary: Read or watch a key or directory
      description: >-
        A watch sends its headers immediately and its body when an event occurs. If a watch ends with an empty body,
        repeat it with the same `waitIndex`.
      x-permission: per-key
      parameters:
        - name: quorum
          in: query
          description: Perform a linearizable read. Otherwise, the result can be stale. Do not combine it with `wait`.
          schema: {type: boolean}
        - name: recursive
          in: query
          description: Include all descendants of a directory.
          schema: {type: boolean}
        - name: sorted
          in: query
          description: Has no effect, because listings are always sorted.
          schema: {type: boolean}
        - name: wait
          in: query
          description: Wait for a change. The key does not need to exist.
          schema: {type: boolean}
        - name: waitIndex
          in: query
          description: Return the first event at or after this index, including past events.
          schema: {type: integer, format: int64, minimum: 0}
        - name: stream
          in: query
          description: Keep the watch open, and send one event per line.
          schema: {type: boolean}
      responses:
        "200": {$ref: "#/components/responses/Event"}
        "400":
          description: A parameter is invalid, or `waitIndex` is older than the event history (code 401).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        "404":
          description: The key does not exist (code 100).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        default: {$ref: "#/components/responses/KeyError"}
    put:
      operationId: setKey
      tags: [Keys]
      summary: Write a key or create a directory
      description: >-
        Creates any missing parent directories, and returns 201 for a new key. The fields of the form can also be sent in
        the query string.
      x-permission: per-key
      requestBody:
        content:
          application/x-www-form-urlencoded: {schema: {$ref: "#/components/schemas/KeyWrite"}}
      responses:
        "200": {$ref: "#/components/responses/Event"}
        "201": {$ref: "#/components/responses/Event"}
        "403":
          description: The path is a directory (code 102), or the write would exceed the storage quota (code 1005).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        "404":
          description: A condition requires the key, but it does not exist (code 100).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        "412":
          description: A comparison failed (code 101), or the key already exists (code 105).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        default: {$ref: "#/components/responses/KeyError"}
    post:
      operationId: createInOrderKey
      tags: [Keys]
      summary: Create an in-order key in a directory
      description: The name of the new key is the store index, padded to 20 digits.
      x-permission: per-key
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                value: {type: string}
                ttl: {type: integer, format: int64, minimum: 0, description: Delete the key after this many seconds.}
      responses:
        "201": {$ref: "#/components/responses/Event"}
        default: {$ref: "#/components/responses/KeyError"}
    delete:
      operationId: deleteKey
      tags: [Keys]
      summary: Delete a key or directory
      x-permission: per-key
      parameters:
        - name: dir
          in: query
          description: Allow deleting an empty directory.
          schema: {type: boolean}
        - name: recursive
          in: query
          description: Delete a directory and its contents.
          schema: {type: boolean}
        - name: prevValue
          in: query
          description: Delete the key only if it has this value.
          schema: {type: string}
        - name: prevIndex
          in: query
          description: Delete the key only if it has this `modifiedIndex`.
          schema: {type: integer, format: int64, minimum: 0}
      responses:
        "200": {$ref: "#/components/responses/Event"}
        "403":
          description: The path is a directory (code 102), or the directory is not empty (code 108).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        "404":
          description: The key does not exist (code 100).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        "412":
          description: A comparison failed (code 101).
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        default: {$ref: "#/components/responses/KeyError"}

  /v1/overview:
    get:
      operationId: getOverview
      tags: [Console]
      summary: Get the cluster's health, members, recent outages and usage
      x-permission: user
      responses:
        "200":
          description: The overview, even if the cluster is unhealthy.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Overview"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/events:
    get:
      operationId: listEvents
      tags: [Diagnosis]
      summary: List past outages, elections and membership changes
      x-permission: user
      parameters:
        - {name: since, in: query, schema: {type: string, example: 10m}, description: Omits events that ended before this RFC 3339 time or this long ago.}
      responses:
        "200":
          description: Up to 256 events that this member has observed since it started, oldest first. The request needs no quorum.
          content:
            application/json:
              schema:
                type: object
                properties:
                  events: {type: array, items: {$ref: "#/components/schemas/ClusterEvent"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/overview/activity:
    get:
      operationId: getOverviewActivity
      tags: [Console]
      summary: Get the last hour of this member's chart data
      x-permission: user
      responses:
        "200":
          description: Up to 720 samples since the member started, oldest first. There are none for a time when it was suspended.
          content:
            application/json:
              schema:
                type: object
                properties:
                  interval_seconds: {type: number}
                  samples: {type: array, items: {$ref: "#/components/schemas/ActivitySample"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/overview/nodes:
    get:
      operationId: getOverviewNodes
      tags: [Console]
      summary: List the version and status of every known node
      x-permission: user
      responses:
        "200":
          description: The servers and, for the root role, the client agents. The list may be two seconds old.
          content:
            application/json:
              schema:
                type: object
                properties:
                  nodes:
                    type: array
                    items:
                      type: object
                      properties:
                        id: {$ref: "#/components/schemas/ID"}
                        name: {type: string}
                        role: {type: string, example: server}
                        status: {type: string, example: alive}
                        version: {type: string, description: Empty if the node is unreachable.}
                        certificate:
                          type: object
                          description: The certificate or CA that expires first. Present only for reachable members that use TLS.
                          properties: {name: {type: string}, expires: {type: string, format: date-time}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/history:
    get:
      operationId: getHistory
      tags: [Diagnosis]
      summary: List the changes of a v3 key or prefix, newest first
      description: Requires read permission for the key or the whole prefix.
      x-permission: user
      parameters:
        - {$ref: "#/components/parameters/V3Key"}
        - {$ref: "#/components/parameters/V3Prefix"}
        - {$ref: "#/components/parameters/Match"}
        - {$ref: "#/components/parameters/Revisions"}
        - {$ref: "#/components/parameters/ChangeAction"}
        - {$ref: "#/components/parameters/ChangeAuthor"}
        - {$ref: "#/components/parameters/KeysOnly"}
        - {$ref: "#/components/parameters/Reveal"}
        - name: since
          in: query
          description: List only the changes after this revision, RFC 3339 time, or duration before now, such as `10m`.
          schema: {type: string}
        - {name: before, in: query, description: The last revision of the previous page., schema: {type: integer, format: int64}}
        - {name: limit, in: query, description: The number of revisions., schema: {type: integer, minimum: 1, maximum: 1000, default: 50}}
      responses:
        "200":
          description: One page of revisions.
          content:
            application/json: {schema: {$ref: "#/components/schemas/History"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/leases:
    get:
      operationId: inspectLeases
      tags: [Diagnosis]
      summary: List leases with their owners and keys, or get one lease
      description: >-
        A caller without the root role receives its own leases, and the leases of the keys that it can read. Other keys
        are neither listed nor counted. A page has up to 250 leases with 3 keys each.
      x-permission: user
      parameters:
        - {name: prefix, in: query, description: "Select the keys with this prefix, and their leases.", schema: {type: string}}
        - {name: after, in: query, description: The last ID of the previous page., schema: {type: string}}
        - {name: id, in: query, description: "Return only the lease with this hexadecimal ID, with up to 1000 keys.", schema: {type: string}}
      responses:
        "200":
          description: The leases in ID order. The list is empty if nothing matches.
          content:
            application/json:
              schema:
                type: object
                required: [leases, more]
                properties:
                  leases: {type: array, items: {$ref: "#/components/schemas/InspectedLease"}}
                  more: {type: boolean, description: Whether another page follows.}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/locks:
    get:
      operationId: inspectLocks
      tags: [Diagnosis]
      summary: List locks and elections with their holders and waiters, or get one lock
      description: Returns up to 100 locks whose keys the caller can read, with 5 waiters each.
      x-permission: user
      parameters:
        - {name: prefix, in: query, description: Select the locks with this key prefix., schema: {type: string}}
        - {name: name, in: query, description: "Return only this lock, with up to 500 waiters.", schema: {type: string}}
      responses:
        "200":
          description: The locks that are held. Locks with waiters come first.
          content:
            application/json:
              schema:
                type: object
                required: [time, locks, more]
                properties:
                  time: {type: string, format: date-time, description: The member's clock.}
                  locks: {type: array, items: {$ref: "#/components/schemas/InspectedLock"}}
                  more: {type: boolean, description: Whether locks were omitted.}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/revert:
    get:
      operationId: previewRevert
      tags: [Diagnosis]
      summary: Preview the writes that undo the changes that /v1/history lists for the same selection
      description: >-
        Requires read permission, one of `key`, `prefix`, `match` and `revision`, and one of `to`, `revision`, `action` and `author`.
        No parameter may be empty. The status is 410 if the selected changes are compacted.
      x-permission: user
      parameters:
        - {$ref: "#/components/parameters/V3Key"}
        - {$ref: "#/components/parameters/V3Prefix"}
        - {$ref: "#/components/parameters/Match"}
        - {$ref: "#/components/parameters/Revisions"}
        - {$ref: "#/components/parameters/ChangeAction"}
        - {$ref: "#/components/parameters/ChangeAuthor"}
        - {$ref: "#/components/parameters/IncludeLeased"}
        - {$ref: "#/components/parameters/KeysOnly"}
        - {$ref: "#/components/parameters/Reveal"}
        - name: to
          in: query
          description: Undo only the changes after this revision, RFC 3339 time, or a duration before now, such as `10m`.
          schema: {type: string}
      responses:
        "200":
          description: The writes.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RepairPreview"}}
        default: {$ref: "#/components/responses/V2Error"}
    post:
      operationId: revert
      tags: [Diagnosis]
      summary: Apply a preview atomically
      description: >-
        Requires read and write permission for the key or the whole prefix, and the same selection as the preview. After status 500,
        either all keys were reverted or none, and the request is safe to repeat. A revert that skips all keys fails with status 409.
      x-permission: user
      parameters:
        - {$ref: "#/components/parameters/V3Key"}
        - {$ref: "#/components/parameters/V3Prefix"}
        - {$ref: "#/components/parameters/Match"}
        - {$ref: "#/components/parameters/Revisions"}
        - {$ref: "#/components/parameters/ChangeAction"}
        - {$ref: "#/components/parameters/ChangeAuthor"}
        - {$ref: "#/components/parameters/IncludeLeased"}
        - {name: from, in: query, required: true, description: From the preview., schema: {type: integer, format: int64}}
        - {name: to, in: query, required: true, description: From the preview., schema: {type: integer, format: int64}}
      responses:
        "200":
          description: The keys that were reverted, and those that were not.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RevertResult"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/top:
    get:
      operationId: getTop
      tags: [Diagnosis]
      summary: List the busiest clients and key prefixes of the cluster
      description: >-
        Rates are averages of the last 15 to 30 seconds, and are cached for a second. The request needs no quorum, and waits up to
        two seconds for other members. Without the root role, the report covers only the caller's own requests, and has no addresses.
      x-permission: user
      parameters:
        - name: sort
          in: query
          description: The measure by which the lists are sorted, largest first.
          schema: {type: string, enum: [requests, bytes, time, errors, watches, lag], default: requests}
        - {name: limit, in: query, description: The length of each list., schema: {type: integer, minimum: 1, maximum: 200, default: 10}}
        - {name: client, in: query, description: Include only the clients with this name or address., schema: {type: string}}
      responses:
        "200":
          description: The load of all reachable members.
          content:
            application/json:
              schema:
                type: object
                required: [total, clients, prefixes, activities, members, unreachable, restricted]
                properties:
                  total: {$ref: "#/components/schemas/Load"}
                  clients: {type: array, items: {$ref: "#/components/schemas/Load"}}
                  prefixes: {type: array, items: {$ref: "#/components/schemas/Load"}}
                  activities:
                    type: array
                    description: The combinations of client, operation and prefix.
                    items: {$ref: "#/components/schemas/Load"}
                  members: {type: integer, description: "The number of members, including unreachable ones."}
                  unreachable:
                    type: array
                    description: The members whose load is missing.
                    items:
                      type: object
                      properties:
                        name: {type: string}
                        error: {type: string, description: Only for the root role.}
                  restricted: {type: boolean, description: Whether the report covers only the caller's own requests.}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/browse:
    get:
      operationId: browse
      tags: [Console]
      summary: List one page of keys, or get one key
      description: Reads the member's local state, which may be stale. Keys in parameters are percent-encoded bytes.
      x-permission: per-key
      parameters:
        - {name: space, in: query, description: The key space., schema: {type: string, enum: [v2, v3], default: v2}}
        - name: prefix
          in: query
          description: List the keys with this prefix. Keys with a further slash are grouped into a directory.
          schema: {type: string}
        - name: contains
          in: query
          description: >-
            List the keys at any depth below the prefix that contain this text, ignoring case. A request visits at most
            100,000 keys, so a page can be empty even if another one follows.
          schema: {type: string}
        - {name: totals, in: query, description: Count the keys of the prefix and of each directory., schema: {type: boolean}}
        - {name: reveal, in: query, description: Return the value even if it is a Kubernetes Secret., schema: {type: boolean}}
        - {name: after, in: query, description: The decoded `next` of the previous page., schema: {type: string}}
        - {name: limit, in: query, description: The page size., schema: {type: integer, minimum: 1, maximum: 250, default: 100}}
        - {name: key, in: query, description: "Return only this key, with its value.", schema: {type: string}}
      responses:
        "200":
          description: The entries in key order. The list is empty if nothing matches.
          content:
            application/json:
              schema:
                type: object
                required: [entries]
                properties:
                  entries: {type: array, items: {$ref: "#/components/schemas/BrowseEntry"}}
                  next: {type: string, format: byte, description: Present if another page follows.}
                  totals: {$ref: "#/components/schemas/BrowseTotals"}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/quota:
    get:
      operationId: getQuota
      tags: [Storage]
      summary: Get the store size and the quota
      x-permission: user
      responses:
        "200":
          description: The size and the quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Quota"}}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: setQuota
      tags: [Storage]
      summary: Set the quota of the cluster
      x-permission: root
      parameters:
        - name: bytes
          in: query
          required: true
          description: The quota, at least 1024, or 0 for the default.
          schema: {type: integer, format: int64, minimum: 0, maximum: 1099511627776}
        - name: force
          in: query
          description: Allows a quota that a majority of the voters cannot hold, which is otherwise rejected with status 409.
          schema: {type: boolean}
      responses:
        "200":
          description: The size and the new quota.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Quota"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/usage/{key}:
    parameters:
      - name: key
        in: path
        required: true
        description: The path of a key or directory. An empty path selects the root directory.
        schema: {type: string}
    get:
      operationId: getUsage
      tags: [Storage]
      summary: List the largest children of a directory
      x-permission: root
      parameters:
        - name: limit
          in: query
          description: The maximum number of children.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 20}
        - name: v3
          in: query
          description: Report the v3 keys with this prefix instead, grouped by the text up to their next slash.
          schema: {type: string}
      responses:
        "200":
          description: The space usage.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Usage"}}
        "404":
          description: The key does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
        default: {$ref: "#/components/responses/V2Error"}

  /v2/members:
    get:
      operationId: listMembers
      tags: [Members]
      summary: List the members
      x-permission: public
      security: []
      responses:
        "200":
          description: The members, even if the cluster has no leader.
          content:
            application/json:
              schema:
                type: object
                required: [members]
                properties:
                  members: {type: array, items: {$ref: "#/components/schemas/Member"}}
        default: {$ref: "#/components/responses/V2Error"}
    post:
      operationId: addMember
      tags: [Members]
      summary: Add a member
      description: Unless it is added as a learner, the member becomes a voter once it has started and caught up.
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/NewMember"}}
      responses:
        "201":
          description: The new member.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Member"}}
        "409":
          description: The peer URL is in use, or the change could cause a loss of quorum.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/members/leader:
    get:
      operationId: getLeader
      tags: [Members]
      summary: Get the leader
      x-permission: public
      security: []
      responses:
        "200":
          description: The leader.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Member"}}
        "503":
          description: There is no leader.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/members/{id}:
    parameters:
      - {$ref: "#/components/parameters/MemberID"}
    put:
      operationId: updateMember
      tags: [Members]
      summary: Change a member's peer URLs
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/PeerURLs"}}
      responses:
        "204": {description: The URLs were changed.}
        "404":
          description: The member does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "409":
          description: The peer URL is in use, or the change could cause a loss of quorum.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
    delete:
      operationId: removeMember
      tags: [Members]
      summary: Remove a member
      x-permission: root
      responses:
        "204": {description: The member was removed.}
        "404":
          description: The member does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "409":
          description: The change could cause a loss of quorum.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "410":
          description: The member was already removed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/members/{id}/promote:
    parameters:
      - {$ref: "#/components/parameters/MemberID"}
    post:
      operationId: promoteMember
      tags: [Members]
      summary: Make a learner a voter
      description: For a member that was not added as a learner, this only checks whether it has become a voter.
      x-permission: root
      responses:
        "204": {description: The member is a voter.}
        "412":
          description: The member has not started or has not caught up.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/machines:
    get:
      operationId: listClientURLs
      tags: [Members]
      summary: List the client URLs of all members
      x-permission: public
      security: []
      responses:
        "200":
          description: Comma-separated URLs.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/V2Error"}

  /v2/auth/enable:
    get:
      operationId: getAuthStatus
      tags: [Authentication]
      summary: Check whether authentication is enabled
      x-permission: public
      security: []
      parameters:
        - name: guest
          in: query
          description: Include `guest_access` if authentication is enabled.
          schema: {type: boolean, enum: [true]}
      responses:
        "200":
          description: The current setting.
          content:
            application/json:
              schema:
                type: object
                required: [enabled]
                properties:
                  enabled: {type: boolean}
                  guest_access: {$ref: "#/components/schemas/GuestAccess"}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: enableAuth
      tags: [Authentication]
      summary: Enable authentication
      description: As in etcd, the first call creates a `guest` role that can read and write all v2 keys, unless `guest` is false.
      x-permission: root
      parameters:
        - name: guest
          in: query
          description: Do not create the default `guest` role, which can read and write all v2 keys, and remove it if it exists.
          schema: {type: boolean, enum: [false]}
      responses:
        "200": {description: Authentication was enabled.}
        "409":
          description: Authentication is already enabled, or the user `root` does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
    delete:
      operationId: disableAuth
      tags: [Authentication]
      summary: Disable authentication
      x-permission: root
      responses:
        "200": {description: Authentication was disabled.}
        "409":
          description: Authentication is already disabled.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/users:
    get:
      operationId: listUsers
      tags: [Authentication]
      summary: List the users
      x-permission: root
      responses:
        "200":
          description: All users.
          content:
            application/json:
              schema:
                type: object
                required: [users]
                properties:
                  users: {type: array, nullable: true, items: {$ref: "#/components/schemas/User"}}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: setUserByExactName
      tags: [Authentication]
      summary: Create or change the user that the body names
      description: >-
        An extension of etcd's API, for names that a path cannot express, such as `a//b` or `..`.
        Likewise, a DELETE request with the body `{"user": NAME}` deletes that user.
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
      responses:
        "200":
          description: The user was changed, or was created with roles.
          content:
            application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
        "201":
          description: The user was created without roles.
          content:
            application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/users/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the user.
        schema: {type: string}
    get:
      operationId: getUser
      tags: [Authentication]
      summary: Get a user
      x-permission: root
      responses:
        "200":
          description: The user.
          content:
            application/json: {schema: {$ref: "#/components/schemas/User"}}
        "404":
          description: The user does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: setUser
      tags: [Authentication]
      summary: Create a user, or change its password or roles
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
      responses:
        "200":
          description: The user was changed, or was created with roles.
          content:
            application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
        "201":
          description: The user was created without roles.
          content:
            application/json: {schema: {$ref: "#/components/schemas/UserChange"}}
        default: {$ref: "#/components/responses/V2Error"}
    delete:
      operationId: deleteUser
      tags: [Authentication]
      summary: Delete a user
      x-permission: root
      responses:
        "200": {description: The user was deleted.}
        "403":
          description: The user `root` cannot be deleted while authentication is enabled.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "404":
          description: The user does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/roles:
    get:
      operationId: listRoles
      tags: [Authentication]
      summary: List the roles
      x-permission: root
      responses:
        "200":
          description: All roles.
          content:
            application/json:
              schema:
                type: object
                required: [roles]
                properties:
                  roles: {type: array, items: {$ref: "#/components/schemas/Role"}}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: setRoleByExactName
      tags: [Authentication]
      summary: Create or change the role that the body names
      description: >-
        An extension of etcd's API, for names that a path cannot express, such as `a//b` or `..`.
        Likewise, a DELETE request with the body `{"role": NAME}` deletes that role.
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Role"}}
      responses:
        "200":
          description: The role was changed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Role"}}
        "201":
          description: The role was created.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Role"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/roles/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the role.
        schema: {type: string}
    get:
      operationId: getRole
      tags: [Authentication]
      summary: Get a role
      x-permission: root
      responses:
        "200":
          description: The role.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Role"}}
        "404":
          description: The role does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
    put:
      operationId: setRole
      tags: [Authentication]
      summary: Create a role, or change its permissions
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/Role"}}
      responses:
        "200":
          description: The role was changed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Role"}}
        "201":
          description: The role was created.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Role"}}
        "403":
          description: The `root` role cannot be changed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
    delete:
      operationId: deleteRole
      tags: [Authentication]
      summary: Delete a role
      description: Also removes the role from all users and revokes its tokens.
      x-permission: root
      responses:
        "200": {description: The role was deleted.}
        "404":
          description: The role does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/tokens:
    get:
      operationId: listTokens
      tags: [Authentication]
      summary: List the unexpired tokens
      x-permission: root
      responses:
        "200":
          description: The tokens, without their secrets.
          content:
            application/json:
              schema:
                type: object
                required: [tokens]
                properties:
                  tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}
        default: {$ref: "#/components/responses/V2Error"}
    post:
      operationId: createToken
      tags: [Authentication]
      summary: Create a token
      x-permission: root
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [role]
              properties:
                role: {type: string}
                ttl: {type: integer, format: int64, minimum: 0, description: Lifetime in seconds. The default is no expiration.}
      responses:
        "201":
          description: The token. No other response contains its secret.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Token"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/auth/tokens/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: The ID of the token.
        schema: {type: string}
    delete:
      operationId: revokeToken
      tags: [Authentication]
      summary: Revoke a token
      x-permission: root
      responses:
        "200": {description: The token was revoked.}
        "404":
          description: The token does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}

  /api/v1/status:
    get:
      operationId: getStatus
      tags: [Status]
      summary: Get the cluster's health and members
      x-permission: user
      parameters:
        - name: fresh
          in: query
          description: Make the leader contact all members first, and report the result in `confirmed`.
          schema: {type: boolean}
      responses:
        "200":
          description: The status, even if the cluster is unhealthy.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Status"}}
        default: {$ref: "#/components/responses/APIError"}
  /version:
    get:
      operationId: getVersion
      tags: [Status]
      summary: Get the version
      x-permission: public
      security: []
      responses:
        "200":
          description: The etcd version whose API this node implements.
          headers:
            X-Holdfast-Version: {description: Holdfast's own version., schema: {type: string}}
          content:
            application/json:
              schema:
                type: object
                required: [etcdserver, etcdcluster, storage]
                properties:
                  etcdserver: {type: string}
                  etcdcluster: {type: string}
                  storage: {type: string}
        default: {$ref: "#/components/responses/TextError"}
  /openapi.yaml:
    get:
      operationId: getOpenAPI
      tags: [Status]
      summary: Get this document
      x-permission: public
      security: []
      responses:
        "200":
          description: The OpenAPI document.
          content:
            application/yaml: {schema: {type: object}}
  /v2/stats/self:
    get:
      operationId: getSelfStats
      tags: [Status]
      summary: Get this member's Raft statistics
      x-permission: public
      security: []
      responses:
        "200":
          description: The statistics.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SelfStats"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/stats/leader:
    get:
      operationId: getLeaderStats
      tags: [Status]
      summary: Get the leader's statistics for each follower
      x-permission: public
      security: []
      responses:
        "200":
          description: The statistics.
          content:
            application/json: {schema: {$ref: "#/components/schemas/LeaderStats"}}
        "403":
          description: This member is not the leader.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v2/stats/store:
    get:
      operationId: getStoreStats
      tags: [Status]
      summary: Get this member's operation counters
      x-permission: public
      security: []
      responses:
        "200":
          description: Counters such as `getsSuccess`, `setsFail` and `expireCount`, and the number of `watchers`.
          content:
            application/json: {schema: {type: object, additionalProperties: {type: integer, format: int64}}}
        default: {$ref: "#/components/responses/V2Error"}

  /v1/scheduled-snapshots:
    get:
      operationId: listScheduledSnapshots
      tags: [Backups]
      summary: List the scheduled snapshots of all members, and what can be recovered
      description: This lists every log file, which can take many seconds in a bucket. To monitor the backup, use /api/v1/status or the metrics.
      x-permission: root
      responses:
        "200":
          description: The newest 500 snapshots of each member and lineage, oldest first. The current lineage comes last.
          content:
            application/json:
              schema:
                type: object
                required: [lineage, snapshots, lineages]
                properties:
                  lineage: {type: string, description: The cluster's current lineage.}
                  schedule:
                    type: object
                    description: The responding member's schedule. Omitted if it has none.
                    required: [location, interval_ms, log_interval_ms, retain]
                    properties:
                      location: {type: string}
                      interval_ms: {type: integer, format: int64}
                      log_interval_ms: {type: integer, format: int64, description: The time between uploads of the log. 0 if they are off.}
                      retain: {type: integer, description: The number of snapshots to keep. 0 keeps all.}
                  snapshots: {type: array, items: {$ref: "#/components/schemas/SavedSnapshot"}}
                  lineages: {type: array, items: {$ref: "#/components/schemas/Recoverable"}}
                  members:
                    type: array
                    description: The members that have listed their location, sorted by name.
                    items:
                      type: object
                      required: [name, encrypted]
                      properties:
                        name: {type: string}
                        encrypted: {type: boolean, description: Whether the member encrypts the files that it writes.}
                        keys:
                          type: array
                          description: The first eight digits of the SHA-256 hash of each line with a key. The first key encrypts.
                          items: {type: string}
                        wrong_keys: {type: boolean, description: "Set if the member could not continue the backup, because its keys are missing or do not match."}
                  warnings: {type: array, description: The members whose snapshots are missing., items: {type: string}}
                  failed: {type: boolean, description: "Set if the lists show nothing about the backup, not even that it is empty."}
        default: {$ref: "#/components/responses/V2Error"}
    post:
      operationId: takeSnapshot
      tags: [Backups]
      summary: Save a snapshot to the member's location for scheduled snapshots
      x-permission: root
      parameters:
        - name: before_restore
          in: query
          description: Save a copy of data that is about to be replaced. Retention does not count it, and keeps it for at least a day.
          schema: {type: boolean}
      responses:
        "200":
          description: The snapshot was saved and verified.
          content:
            application/json: {schema: {$ref: "#/components/schemas/SavedSnapshot"}}
        "409":
          description: The member has no snapshot location.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "424":
          description: The member's key does not match the backup, or the backup has stopped.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "507":
          description: The location is full, or cannot be written.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/V2Error"}
  /v1/snapshot:
    get:
      operationId: saveSnapshot
      tags: [Backups]
      summary: Download a snapshot of the entire store
      description: >-
        Without `stale`, the snapshot includes every write that was acknowledged before the request. To detect an incomplete
        download, run `holdfast snapshot inspect`.
      x-permission: root
      parameters:
        - {$ref: "#/components/parameters/Stale"}
      responses:
        "200":
          description: A gzip-compressed tar archive.
          headers:
            X-Consul-Index: {description: The Raft log index., required: true, schema: {type: integer, format: int64}}
            X-Consul-KnownLeader: {description: Whether the member has a leader., required: true, schema: {type: boolean}}
            X-Consul-LastContact: {description: Milliseconds since contact with the leader., required: true, schema: {type: integer, format: int64}}
            X-Holdfast-Nodes: {description: The number of keys., required: true, schema: {type: integer, format: int64}}
            X-Holdfast-Secrets: {description: The number of secrets., required: true, schema: {type: integer, format: int64}}
            X-Holdfast-Access: {description: The number of authentication records., required: true, schema: {type: integer, format: int64}}
          content:
            application/x-gzip: {schema: {type: string, format: binary}}
        "503":
          description: There is no leader, or the member is already sending two snapshots.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}
    put:
      operationId: restoreSnapshot
      tags: [Backups]
      summary: Replace the contents of the store with a snapshot
      description: The cluster keeps its members and its quota, and authentication is never disabled. Existing watches end.
      x-permission: root
      requestBody:
        required: true
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        "200": {description: The snapshot was restored.}
        "400":
          description: The archive is invalid.
          content:
            text/plain: {schema: {type: string}}
        "507":
          description: The snapshot exceeds the storage quota or the free disk space.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}
  /api/v1/backup:
    get:
      operationId: getBackupProgress
      tags: [Backups]
      summary: Get the progress of this member's current or latest table backup
      x-permission: root
      responses:
        "200":
          description: The progress.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BackupProgress"}}
        default: {$ref: "#/components/responses/APIError"}
    post:
      operationId: createBackup
      tags: [Backups]
      summary: Back up tables (top-level prefixes)
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/BackupRequest"}}
      responses:
        "200":
          description: All files were written. Check that `status` is `completed`.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BackupResult"}}
        default: {$ref: "#/components/responses/APIError"}
  /api/v1/backups:
    get:
      operationId: listBackups
      tags: [Backups]
      summary: List the table backups in a location
      x-permission: root
      parameters:
        - name: location
          in: query
          required: true
          description: A `file://` or `s3://` URL.
          schema: {type: string}
      responses:
        "200":
          description: The backups, oldest first.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BackupList"}}
        default: {$ref: "#/components/responses/APIError"}
  /api/v1/restore:
    get:
      operationId: getRestoreProgress
      tags: [Backups]
      summary: Get the progress of the current or latest table restore
      x-permission: root
      responses:
        "200":
          description: The progress, or `null` if there has been no restore.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestoreProgress"}}
        default: {$ref: "#/components/responses/APIError"}
    post:
      operationId: startRestore
      tags: [Backups]
      summary: Start restoring tables from a backup
      description: >-
        Each table is replaced atomically. To wait for the restore, poll `GET /api/v1/restore` until `status` is no longer
        `running`. A different `job_id` with a higher `revision` belongs to a later restore.
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/RestoreRequest"}}
      responses:
        "200":
          description: The result of a dry run. Nothing was changed.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestoreResult"}}
        "202":
          description: The backup was verified, and the restore continues in the background.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestoreResult"}}
        default: {$ref: "#/components/responses/APIError"}
    delete:
      operationId: cancelRestore
      tags: [Backups]
      summary: Cancel the running table restore
      x-permission: root
      responses:
        "200":
          description: The restore was canceled. Tables that were already restored are not rolled back.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RestoreProgress"}}
        "404":
          description: No restore is running.
          content:
            application/json: {schema: {$ref: "#/components/schemas/APIError"}}
        default: {$ref: "#/components/responses/APIError"}

  /api/v1/secrets:
    get:
      operationId: listSecrets
      tags: [Secrets]
      summary: List the secrets
      x-permission: root
      responses:
        "200":
          description: The secrets, without their values.
          content:
            application/json:
              schema:
                type: object
                required: [secrets]
                properties:
                  secrets: {type: array, items: {$ref: "#/components/schemas/Secret"}}
        default: {$ref: "#/components/responses/APIError"}
  /api/v1/secrets/rotate:
    post:
      operationId: rotateSecrets
      tags: [Secrets]
      summary: Re-encrypt all secrets with a new key
      x-permission: root
      responses:
        "200":
          description: The number of secrets.
          content:
            application/json:
              schema:
                type: object
                required: [secrets]
                properties:
                  secrets: {type: integer}
        default: {$ref: "#/components/responses/APIError"}
  /api/v1/secrets/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the secret.
        schema: {type: string}
    put:
      operationId: setSecret
      tags: [Secrets]
      summary: Store a secret
      x-permission: root
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [value]
              properties:
                value: {type: string, format: password}
      responses:
        "200":
          description: The secret's metadata.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Secret"}}
        default: {$ref: "#/components/responses/APIError"}
    delete:
      operationId: deleteSecret
      tags: [Secrets]
      summary: Delete a secret
      x-permission: root
      responses:
        "204": {description: The secret was deleted.}
        "404":
          description: The secret does not exist.
          content:
            application/json: {schema: {$ref: "#/components/schemas/APIError"}}
        default: {$ref: "#/components/responses/APIError"}

  /v1/agent/self:
    get:
      operationId: getAgent
      tags: [Nodes]
      summary: Get this node's configuration and Raft state
      x-permission: root
      responses:
        "200":
          description: The node.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Agent"}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/agent/members:
    get:
      operationId: listAgents
      tags: [Nodes]
      summary: List the known nodes, including client agents
      x-permission: root
      responses:
        "200":
          description: The nodes.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/AgentMember"}}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/agent/metrics:
    get:
      operationId: getAgentMetrics
      tags: [Nodes]
      summary: Get a summary of this node's metrics
      x-permission: root
      responses:
        "200":
          description: The metrics.
          content:
            application/json: {schema: {$ref: "#/components/schemas/AgentMetrics"}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/agent/join/{address}:
    parameters:
      - name: address
        in: path
        required: true
        description: The other node's peer address, as `HOST` or `HOST:PORT`.
        schema: {type: string}
    put:
      operationId: join
      tags: [Nodes]
      summary: Join this node and another node into one cluster
      x-permission: root
      responses:
        "200": {description: The nodes have joined.}
        default: {$ref: "#/components/responses/TextError"}
  /v1/agent/leave:
    put:
      operationId: leave
      tags: [Nodes]
      summary: Remove this node from the cluster and stop it
      x-permission: root
      responses:
        "200": {description: The node has left.}
        default: {$ref: "#/components/responses/TextError"}
  /v1/agent/force-leave/{node}:
    parameters:
      - name: node
        in: path
        required: true
        description: The name of the node.
        schema: {type: string}
    put:
      operationId: forceLeave
      tags: [Nodes]
      summary: Remove a failed node
      x-permission: root
      parameters:
        - name: prune
          in: query
          description: Also drop the node from the node list.
          schema: {type: boolean, enum: [true]}
      responses:
        "200": {description: The node was removed.}
        default: {$ref: "#/components/responses/TextError"}
  /v1/status/leader:
    get:
      operationId: getLeaderAddress
      tags: [Nodes]
      summary: Get the leader's peer address
      x-permission: public
      security: []
      responses:
        "200":
          description: The address, or an empty string if there is no leader.
          content:
            application/json: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/status/peers:
    get:
      operationId: listPeerAddresses
      tags: [Nodes]
      summary: List the peer addresses of all members
      x-permission: public
      security: []
      responses:
        "200":
          description: The addresses.
          content:
            application/json: {schema: {type: array, items: {type: string}}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/operator/raft/configuration:
    get:
      operationId: getRaftConfiguration
      tags: [Nodes]
      summary: Get the Raft configuration
      x-permission: root
      parameters:
        - {$ref: "#/components/parameters/Stale"}
      responses:
        "200":
          description: The configuration.
          content:
            application/json: {schema: {$ref: "#/components/schemas/RaftConfiguration"}}
        default: {$ref: "#/components/responses/TextError"}
  /v1/operator/raft/transfer-leader:
    post:
      operationId: transferLeadership
      tags: [Nodes]
      summary: Transfer leadership
      x-permission: root
      parameters:
        - name: id
          in: query
          description: The new leader. The default is the most up-to-date voter.
          schema: {$ref: "#/components/schemas/ID"}
      responses:
        "200":
          description: Leadership was transferred.
          content:
            application/json:
              schema:
                type: object
                required: [Success]
                properties:
                  Success: {type: boolean}
        default: {$ref: "#/components/responses/TextError"}
  /v1/operator/raft/peer:
    delete:
      operationId: removePeer
      tags: [Nodes]
      summary: Remove a member
      description: Specify exactly one of the parameters.
      x-permission: root
      parameters:
        - name: id
          in: query
          description: The ID of the member.
          schema: {$ref: "#/components/schemas/ID"}
        - name: address
          in: query
          description: The peer address of the member.
          schema: {type: string}
      responses:
        "200": {description: The member was removed.}
        default: {$ref: "#/components/responses/TextError"}
  /v1/operator/autopilot/health:
    get:
      operationId: getMemberHealth
      tags: [Nodes]
      summary: Get the health of each member
      x-permission: root
      parameters:
        - {$ref: "#/components/parameters/Stale"}
      responses:
        "200":
          description: All members are healthy.
          content:
            application/json: {schema: {$ref: "#/components/schemas/AutopilotHealth"}}
        "429":
          description: At least one member is unreachable.
          content:
            application/json: {schema: {$ref: "#/components/schemas/AutopilotHealth"}}
        default: {$ref: "#/components/responses/TextError"}

  /v1/bootstrap:
    get:
      operationId: getBootstrapStatus
      tags: [Bootstrap]
      summary: Get this node's bootstrap status
      x-permission: root
      responses:
        "200":
          description: The status.
          content:
            application/json:
              schema:
                type: object
                required: [bootstrap_status]
                properties:
                  bootstrap_status: {$ref: "#/components/schemas/BootstrapStatus"}
                  local_node_info: {$ref: "#/components/schemas/NodeInfo"}
        default: {$ref: "#/components/responses/BootstrapError"}
  /v1/bootstrap/{action}:
    parameters:
      - {$ref: "#/components/parameters/Action"}
    post:
      operationId: bootstrap
      tags: [Bootstrap]
      summary: Create, join or recover a cluster
      description: >-
        Poll `GET /v1/bootstrap` until the state is `completed` or `error`. A new, idle server has no users, so it accepts
        this request without credentials.
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/BootstrapRequest"}}
      responses:
        "200": {description: The action has started.}
        "409":
          description: The node is busy or is already a member.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BootstrapError"}}
        default: {$ref: "#/components/responses/BootstrapError"}
  /v1/bootstrap/validate/{action}:
    parameters:
      - {$ref: "#/components/parameters/Action"}
    post:
      operationId: validateBootstrap
      tags: [Bootstrap]
      summary: Validate a bootstrap request without executing it
      x-permission: root
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: "#/components/schemas/BootstrapRequest"}}
      responses:
        "200": {description: The request is valid.}
        "406":
          description: The request would fail.
          content:
            application/json: {schema: {$ref: "#/components/schemas/BootstrapStatus"}}
        default: {$ref: "#/components/responses/BootstrapError"}
  /v1/cluster:
    get:
      operationId: getCluster
      tags: [Bootstrap]
      summary: Get the cluster's name and settings
      x-permission: root
      responses:
        "200":
          description: The cluster.
          content:
            application/json:
              schema:
                type: object
                required: [name, rack_aware]
                properties:
                  name: {type: string}
                  created_time: {type: string, format: date-time}
                  rack_aware: {type: boolean}
        default: {$ref: "#/components/responses/BootstrapError"}
  /v1/cluster/check:
    get:
      operationId: checkCluster
      tags: [Bootstrap]
      summary: Check the health of each member
      x-permission: root
      responses:
        "200":
          description: The results.
          content:
            application/json: {schema: {$ref: "#/components/schemas/ClusterCheck"}}
        default: {$ref: "#/components/responses/BootstrapError"}
  /v1/nodes:
    get:
      operationId: listNodes
      tags: [Bootstrap]
      summary: List the members
      x-permission: root
      responses:
        "200":
          description: The members. Only the node that handles the request reports its hardware.
          content:
            application/json: {schema: {type: array, items: {$ref: "#/components/schemas/NodeInfo"}}}
        default: {$ref: "#/components/responses/BootstrapError"}

  /health:
    servers: &bothPorts [{url: /, description: Client port}, &operations {url: "http://127.0.0.1:4200", description: Operations port}]
    get:
      operationId: getHealth
      tags: [Operations]
      summary: Check that the node can serve reads, in etcd's format
      x-permission: public
      security: []
      parameters:
        - name: serializable
          in: query
          description: Do not require a quorum.
          schema: {type: boolean}
        - name: exclude
          in: query
          description: Alarms to ignore. Only `CORRUPT` can fail this check.
          schema: {type: array, items: {type: string}}
      responses:
        "200":
          description: The node is healthy. As in etcd, the body is JSON with the content type of plain text.
          content:
            text/plain: {schema: {type: string, example: '{"health":"true","reason":""}'}}
        "503":
          description: The node is not healthy.
          content:
            text/plain: {schema: {type: string, example: '{"health":"false","reason":"RAFT NO LEADER"}'}}
  /healthz:
    servers: [*operations]
    get:
      operationId: getLiveness
      tags: [Operations]
      summary: Check that the process is running
      x-permission: public
      security: []
      responses:
        "200":
          description: The process is running.
          content:
            text/plain: {schema: {type: string}}
        "503":
          description: The node is shutting down.
          content:
            text/plain: {schema: {type: string}}
  /livez:
    servers: *bothPorts
    get:
      operationId: getLivez
      tags: [Operations]
      summary: Check that the process is running, in etcd's format
      x-permission: public
      security: []
      parameters:
        - &verboseChecks {name: verbose, in: query, description: List the checks that passed., allowEmptyValue: true, schema: {type: string}}
        - &excludeChecks {name: exclude, in: query, description: Checks to skip., schema: {type: array, items: {type: string}}}
      responses: &checkResults
        "200":
          description: The checks passed.
          content:
            text/plain: {schema: {type: string}}
        "503":
          description: A check failed.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}
  /livez/{check}:
    servers: *bothPorts
    parameters:
      - {name: check, in: path, required: true, description: "The name of the check: `serializable_read`.", schema: {type: string}}
    get:
      operationId: getLivenessCheck
      tags: [Operations]
      summary: Run one liveness check
      x-permission: public
      security: []
      parameters: [*verboseChecks]
      responses: *checkResults
  /readyz:
    servers: *bothPorts
    get:
      operationId: getReadiness
      tags: [Operations]
      summary: Check that the node can serve reads and writes
      description: A quorum read must succeed, the disk must keep up, and the node must be a voter or a client agent.
      x-permission: public
      security: []
      parameters: [*verboseChecks, *excludeChecks]
      responses: *checkResults
  /readyz/{check}:
    servers: *bothPorts
    parameters:
      - name: check
        in: path
        required: true
        description: "The name of the check: `data_corruption`, `non_learner`, `linearizable_read` or `serializable_read`."
        schema: {type: string}
    get:
      operationId: getReadinessCheck
      tags: [Operations]
      summary: Run one readiness check
      x-permission: public
      security: []
      parameters: [*verboseChecks]
      responses: *checkResults
  /metrics:
    servers: *bothPorts
    get:
      operationId: getMetrics
      tags: [Operations]
      summary: Get the Prometheus metrics
      description: With `--metrics-on-client-port=false`, only the operations port serves this path.
      x-permission: public
      security: []
      responses:
        "200":
          description: The metrics in the Prometheus text format.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}
  /debug/vars:
    get:
      operationId: getVariables
      tags: [Operations]
      summary: Get the memory statistics of the Go runtime
      description: With `--metrics-on-client-port=false`, this path is not served.
      x-permission: public
      security: []
      responses:
        "200":
          description: The statistics, in the format of Go's package expvar.
          content:
            application/json: {schema: {type: object, required: [memstats], properties: {memstats: {type: object, additionalProperties: true}}}}
        default: {$ref: "#/components/responses/TextError"}
  /debug/kernel:
    servers: [*operations]
    get:
      operationId: getHashes
      tags: [Operations]
      summary: Get hashes for comparing members
      x-permission: public
      security: []
      parameters:
        - name: index
          in: query
          description: A Raft log index. Without it, the node hashes its entire current state.
          schema: {type: integer, format: int64, minimum: 1}
      responses:
        "200":
          description: The hashes. At the same index, all members must have the same `history_hash`.
          content:
            application/json:
              schema:
                type: object
                required: [index, history_hash, applied]
                properties:
                  index: {type: integer, format: int64}
                  history_hash: {type: string}
                  state_hash: {type: string, description: Present only without the index parameter.}
                  applied: {type: integer, format: int64}
        "400":
          description: The index is invalid.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        "404":
          description: The index is not one of the last 4,096 indices.
          content:
            application/json: {schema: {$ref: "#/components/schemas/Message"}}
        default: {$ref: "#/components/responses/TextError"}
  /debug/pprof/{profile}:
    servers: *bothPorts
    parameters:
      - name: profile
        in: path
        required: true
        description: The name of a Go profile, such as `heap`.
        schema: {type: string}
    get:
      operationId: getProfile
      tags: [Operations]
      summary: Get a Go profile
      description: The operations port requires no credentials.
      x-permission: root
      responses:
        "200":
          description: The profile.
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
        "404":
          description: The node runs without `--enable-pprof`.
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: "#/components/responses/TextError"}

  # begin generated paths: go test ./httpd/etcdv3 -run TestOpenAPIMatchesV3Methods -update
  /v3/kv/range:
    post: {operationId: v3Range, tags: [v3], summary: KV/Range, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3RangeRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3RangeResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/kv/put:
    post: {operationId: v3Put, tags: [v3], summary: KV/Put, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3PutRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3PutResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/kv/deleterange:
    post: {operationId: v3DeleteRange, tags: [v3], summary: KV/DeleteRange, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3DeleteRangeRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3DeleteRangeResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/kv/txn:
    post: {operationId: v3Txn, tags: [v3], summary: KV/Txn, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3TxnRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3TxnResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/kv/compaction:
    post: {operationId: v3Compact, tags: [v3], summary: KV/Compact, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3CompactionRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3CompactionResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/watch:
    post: {operationId: v3Watch, tags: [v3], summary: Watch/Watch, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3WatchRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {type: object, properties: {result: {$ref: "#/components/schemas/V3WatchResponse"}}}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lease/grant:
    post: {operationId: v3LeaseGrant, tags: [v3], summary: Lease/LeaseGrant, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseGrantRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseGrantResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lease/revoke:
    post: {operationId: v3LeaseRevoke, tags: [v3], summary: Lease/LeaseRevoke, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseRevokeRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseRevokeResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lease/keepalive:
    post: {operationId: v3LeaseKeepAlive, tags: [v3], summary: Lease/LeaseKeepAlive, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseKeepAliveRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {type: object, properties: {result: {$ref: "#/components/schemas/V3LeaseKeepAliveResponse"}}}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lease/timetolive:
    post: {operationId: v3LeaseTimeToLive, tags: [v3], summary: Lease/LeaseTimeToLive, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseTimeToLiveRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseTimeToLiveResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lease/leases:
    post: {operationId: v3LeaseLeases, tags: [v3], summary: Lease/LeaseLeases, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseLeasesRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaseLeasesResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lock/lock:
    post: {operationId: v3Lock, tags: [v3], summary: Lock/Lock, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LockRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LockResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/lock/unlock:
    post: {operationId: v3Unlock, tags: [v3], summary: Lock/Unlock, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3UnlockRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3UnlockResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/election/campaign:
    post: {operationId: v3Campaign, tags: [v3], summary: Election/Campaign, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3CampaignRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3CampaignResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/election/proclaim:
    post: {operationId: v3Proclaim, tags: [v3], summary: Election/Proclaim, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3ProclaimRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3ProclaimResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/election/resign:
    post: {operationId: v3Resign, tags: [v3], summary: Election/Resign, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3ResignRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3ResignResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/election/leader:
    post: {operationId: v3Leader, tags: [v3], summary: Election/Leader, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaderRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3LeaderResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/election/observe:
    post: {operationId: v3Observe, tags: [v3], summary: Election/Observe, x-permission: per-key,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3ObserveRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {type: object, properties: {result: {$ref: "#/components/schemas/V3ObserveResponse"}}}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/cluster/member/list:
    post: {operationId: v3MemberList, tags: [v3], summary: Cluster/MemberList, x-permission: public, security: [],
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberListRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberListResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/cluster/member/add:
    post: {operationId: v3MemberAdd, tags: [v3], summary: Cluster/MemberAdd, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberAddRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberAddResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/cluster/member/remove:
    post: {operationId: v3MemberRemove, tags: [v3], summary: Cluster/MemberRemove, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberRemoveRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberRemoveResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/cluster/member/update:
    post: {operationId: v3MemberUpdate, tags: [v3], summary: Cluster/MemberUpdate, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberUpdateRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberUpdateResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/cluster/member/promote:
    post: {operationId: v3MemberPromote, tags: [v3], summary: Cluster/MemberPromote, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberPromoteRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MemberPromoteResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/status:
    post: {operationId: v3Status, tags: [v3], summary: Maintenance/Status, x-permission: user,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3StatusRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3StatusResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/alarm:
    post: {operationId: v3Alarm, tags: [v3], summary: Maintenance/Alarm, x-permission: user,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AlarmRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AlarmResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/defragment:
    post: {operationId: v3Defragment, tags: [v3], summary: Maintenance/Defragment, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3DefragmentRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3DefragmentResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/hash:
    post: {operationId: v3Hash, tags: [v3], summary: Maintenance/Hash, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3HashRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3HashResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/hashkv:
    post: {operationId: v3HashKV, tags: [v3], summary: Maintenance/HashKV, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3HashKVRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3HashKVResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/snapshot:
    post: {operationId: v3Snapshot, tags: [v3], summary: Maintenance/Snapshot, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3SnapshotRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {type: object, properties: {result: {$ref: "#/components/schemas/V3SnapshotResponse"}}}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/transfer-leadership:
    post: {operationId: v3MoveLeader, tags: [v3], summary: Maintenance/MoveLeader, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3MoveLeaderRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3MoveLeaderResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/maintenance/downgrade:
    post: {operationId: v3Downgrade, tags: [v3], summary: Maintenance/Downgrade, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3DowngradeRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3DowngradeResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/authenticate:
    post: {operationId: v3Authenticate, tags: [v3], summary: Auth/Authenticate, x-permission: public, security: [],
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthenticateRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthenticateResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/status:
    post: {operationId: v3AuthStatus, tags: [v3], summary: Auth/AuthStatus, x-permission: public, security: [],
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthStatusRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthStatusResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/enable:
    post: {operationId: v3AuthEnable, tags: [v3], summary: Auth/AuthEnable, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthEnableRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthEnableResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/disable:
    post: {operationId: v3AuthDisable, tags: [v3], summary: Auth/AuthDisable, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthDisableRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthDisableResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/get:
    post: {operationId: v3UserGet, tags: [v3], summary: Auth/UserGet, x-permission: user,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserGetRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserGetResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/list:
    post: {operationId: v3UserList, tags: [v3], summary: Auth/UserList, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserListRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserListResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/add:
    post: {operationId: v3UserAdd, tags: [v3], summary: Auth/UserAdd, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserAddRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserAddResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/delete:
    post: {operationId: v3UserDelete, tags: [v3], summary: Auth/UserDelete, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserDeleteRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserDeleteResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/changepw:
    post: {operationId: v3UserChangePassword, tags: [v3], summary: Auth/UserChangePassword, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserChangePasswordRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserChangePasswordResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/grant:
    post: {operationId: v3UserGrantRole, tags: [v3], summary: Auth/UserGrantRole, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserGrantRoleRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserGrantRoleResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/user/revoke:
    post: {operationId: v3UserRevokeRole, tags: [v3], summary: Auth/UserRevokeRole, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserRevokeRoleRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthUserRevokeRoleResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/get:
    post: {operationId: v3RoleGet, tags: [v3], summary: Auth/RoleGet, x-permission: user,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleGetRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleGetResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/list:
    post: {operationId: v3RoleList, tags: [v3], summary: Auth/RoleList, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleListRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleListResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/add:
    post: {operationId: v3RoleAdd, tags: [v3], summary: Auth/RoleAdd, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleAddRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleAddResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/delete:
    post: {operationId: v3RoleDelete, tags: [v3], summary: Auth/RoleDelete, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleDeleteRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleDeleteResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/grant:
    post: {operationId: v3RoleGrantPermission, tags: [v3], summary: Auth/RoleGrantPermission, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleGrantPermissionRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleGrantPermissionResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  /v3/auth/role/revoke:
    post: {operationId: v3RoleRevokePermission, tags: [v3], summary: Auth/RoleRevokePermission, x-permission: root,
      requestBody: {content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleRevokePermissionRequest"}}}},
      responses: {"200": {description: OK, content: {application/json: {schema: {$ref: "#/components/schemas/V3AuthRoleRevokePermissionResponse"}}}}, default: {$ref: "#/components/responses/V3Error"}}}
  # end generated paths

components:
  securitySchemes:
    basic: {type: http, scheme: basic, description: A user name and password.}
    bearer: {type: http, scheme: bearer, description: A token from /v2/auth/tokens or /v3/auth/authenticate. The scheme ApiKey is also accepted.}
    consulToken: {type: apiKey, in: header, name: X-Consul-Token, description: "A token, for Consul's clients."}
    queryToken: {type: apiKey, in: query, name: token, description: "A token. Prefer a header, because proxies log URLs."}

  parameters:
    V3Key: {name: key, in: query, description: "A v3 key, as percent-encoded bytes.", schema: {type: string}}
    V3Prefix: {name: prefix, in: query, description: "A prefix of v3 keys, instead of `key`.", schema: {type: string}}
    Match:
      name: match
      in: query
      description: Select the keys that match one of these patterns. `*` matches within a segment, and one segment may be `**`.
      schema: {type: array, maxItems: 32, items: {type: string}}
    Revisions: {name: revision, in: query, description: "Select these revisions, such as `42` or `42,50-57`.", schema: {type: string}}
    ChangeAction: {name: action, in: query, description: Select one kind of change., schema: {type: string, enum: [create, update, delete]}}
    ChangeAuthor: {name: author, in: query, description: Select the author with this name or address., schema: {type: string}}
    IncludeLeased: {name: include_leased, in: query, description: "Also revert keys with a lease, which can move a lock.", schema: {type: boolean}}
    KeysOnly: {name: keys_only, in: query, description: Omit the differences., schema: {type: boolean}}
    Reveal: {name: reveal, in: query, description: Show the contents of Kubernetes Secrets., schema: {type: boolean}}
    MemberID: {name: id, in: path, required: true, description: The ID of the member., schema: {$ref: "#/components/schemas/ID"}}
    Action:
      name: action
      in: path
      required: true
      schema: {type: string, enum: [create_cluster, join_cluster, recover_cluster]}
    Stale:
      name: stale
      in: query
      description: Use this member's local state, which works without a quorum but can be out of date.
      schema: {type: boolean, enum: [true]}

  responses:
    Event:
      description: The result of the operation, or the event that a watch waited for.
      headers:
        X-Etcd-Index: {description: The current store index., required: true, schema: {type: integer, format: int64}}
        X-Etcd-Cluster-Id: {description: The ID of the cluster., required: true, schema: {$ref: "#/components/schemas/ID"}}
        X-Raft-Index: {description: The Raft log index., required: true, schema: {type: integer, format: int64}}
        X-Raft-Term: {description: The Raft term., required: true, schema: {type: integer, format: int64}}
      content:
        application/json: {schema: {$ref: "#/components/schemas/Event"}}
    KeyError:
      description: >-
        The request is invalid (400, 413), access is denied (401), or the cluster is unavailable (500, 503). If `cause`
        contains "outcome unknown", the write may have been applied.
      content:
        application/json: {schema: {$ref: "#/components/schemas/KeyError"}}
    V2Error:
      description: >-
        The request is invalid (400), access is denied (401), the outcome is unknown (500), or the cluster is
        unavailable (503). Errors from the store, such as an exceeded quota, have the format of key errors. A node that
        is not a member may respond in plain text.
      content:
        application/json: {schema: {anyOf: [{$ref: "#/components/schemas/Message"}, {$ref: "#/components/schemas/KeyError"}]}}
        text/plain: {schema: {type: string}}
    APIError:
      description: >-
        The request is invalid (400), access is denied (401, 403), the operation failed or its outcome is unknown (500),
        or the operation is currently not possible (503).
      content:
        application/json: {schema: {$ref: "#/components/schemas/APIError"}}
    TextError:
      description: >-
        The request is invalid (400), access is denied (403), the operation failed or its outcome is unknown (500), or
        the node or the cluster is unavailable (503).
      content:
        text/plain: {schema: {type: string}}
    BootstrapError:
      description: The request is invalid (400), access is denied (401, 403), or the node is unavailable (503).
      content:
        application/json: {schema: {$ref: "#/components/schemas/BootstrapError"}}
        text/plain: {schema: {type: string}}
    V3Error:
      description: The call failed. The HTTP status corresponds to the gRPC status code.
      content:
        application/json: {schema: {oneOf: [{$ref: "#/components/schemas/V3Error"}, {$ref: "#/components/schemas/V3StreamError"}]}}

  schemas:
    Author:
      type: object
      required: [kind]
      properties:
        kind: {type: string, enum: [client, lease expiry, table restore, unknown]}
        name: {type: string, description: "The client's user, token or certificate name."}
        address: {type: string, description: The client's address. Only the root role receives it.}
    Excerpt:
      type: object
      required: [bytes]
      properties:
        bytes: {type: string, format: byte}
        truncated: {type: boolean, description: Whether this is only the beginning of the key or value.}
    InspectedLease:
      type: object
      required: [id, ttl, remaining_ms, idle_ms, owner]
      properties:
        id: {type: string, description: The ID in hexadecimal.}
        ttl: {type: integer, format: int64, description: The granted time to live in seconds.}
        remaining_ms: {type: integer, format: int64}
        idle_ms: {type: integer, format: int64, description: "The time since the last renewal, or else since the grant."}
        owner: {$ref: "#/components/schemas/Author"}
        granted: {type: string, format: date-time}
        keys: {type: array, description: The first keys. Omitted within a lock., items: {$ref: "#/components/schemas/Excerpt"}}
        key_count: {type: integer, description: Omitted within a lock.}
    InspectedLock:
      type: object
      required: [name, kind, holder, waiters, waiter_count]
      properties:
        name: {type: string, format: byte}
        kind: {type: string, enum: [queue, key], description: "The keys NAME/*, or the single leased key NAME."}
        holder: {$ref: "#/components/schemas/Contender"}
        acquired: {type: string, format: date-time, description: Omitted if the history no longer shows it.}
        waiters: {type: array, description: The first waiters in order., items: {$ref: "#/components/schemas/Contender"}}
        waiter_count: {type: integer}
        incomplete: {type: boolean, description: "The lock has over 10,000 keys, so the actual holder may be missing."}
    Contender:
      type: object
      required: [key, value, revision, client]
      properties:
        key: {$ref: "#/components/schemas/Excerpt"}
        value: {$ref: "#/components/schemas/Excerpt"}
        revision: {type: string, description: "The revision that created the key, which is the fencing token."}
        client: {$ref: "#/components/schemas/Author"}
        requested: {type: string, format: date-time, description: Omitted if the history no longer shows it.}
        lease: {$ref: "#/components/schemas/InspectedLease"}
    Recoverable:
      type: object
      description: >-
        What can be recovered from the files of one lineage in one location, if they are intact. The status has the leader's
        record, without location and end. It is absent if the log is not uploaded, or if there is no leader.
      required: [lineage, ranges, gaps]
      properties:
        lineage: {type: string}
        location: {type: string, description: "A URL in a bucket, or an absolute path."}
        members: {type: array, description: The members that have found the files. Omitted for a bucket., items: {type: string}}
        ranges:
          type: array
          description: The newest 500 ranges, or 5 in the status, oldest first.
          items:
            type: object
            required: [first, last]
            properties:
              first: {$ref: "#/components/schemas/BackupPoint"}
              last: {$ref: "#/components/schemas/BackupPoint"}
              awaits_log: {type: boolean, description: "Set if the entries up to the next range are not uploaded yet, which is no gap."}
        gaps:
          type: array
          description: The recoverable points around each gap between those ranges, or between the last one and the end of the files.
          items:
            type: object
            properties:
              after: {$ref: "#/components/schemas/BackupPoint"}
              before: {$ref: "#/components/schemas/BackupPoint"}
        omitted_ranges: {type: integer, description: The number of older ranges.}
        end: {$ref: "#/components/schemas/BackupPoint"}
    BackupPoint:
      type: object
      required: [index, revision, time]
      properties:
        index: {type: string, description: The log index.}
        revision: {type: string, description: The v3 revision.}
        time: {type: string, format: date-time}
    SavedSnapshot:
      type: object
      required: [lineage, file, time, revision, bytes]
      properties:
        lineage: {type: string, description: Identifies the cluster that saved the snapshot. It changes with a recovery or an offline restore.}
        file: {type: string, description: "A URL in a bucket, or an absolute path."}
        members: {type: array, description: The members whose machines have the file. Omitted for a bucket., items: {type: string}}
        time: {type: string, format: date-time}
        revision: {type: string, description: The v3 revision.}
        bytes: {type: integer, format: int64}
    History:
      type: object
      required: [revisions, more, compacted]
      properties:
        revisions: {type: array, items: {$ref: "#/components/schemas/Revision"}}
        more: {type: boolean, description: Whether older revisions follow.}
        compacted: {type: string, description: "The oldest revision that can be reverted to, or 0 if the history is complete."}
        since: {type: string, description: "The revision that the selected changes follow, if any. Pass it as `since` for the next page."}
    Revision:
      type: object
      required: [revision, author, prefix, counts, changes]
      properties:
        revision: {type: string}
        time: {type: string, format: date-time, description: The leader's clock. It is absent for data from etcd.}
        author: {$ref: "#/components/schemas/Author"}
        prefix: {type: string, description: "The longest common prefix of the keys, in base64."}
        counts: {$ref: "#/components/schemas/ChangeCounts"}
        changes: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Change"}}
    ChangeCounts:
      type: object
      description: The number of changes with each action, including those that are not listed.
      additionalProperties: {type: integer}
    Change:
      type: object
      required: [key, action, size]
      properties:
        key: {type: string, description: In base64.}
        v2: {type: boolean, description: Whether the key is a v2 path.}
        action: {type: string, enum: [create, update, delete, skip]}
        reason: {type: string, enum: [leased, program_state, queued, lease_ended, changed_later], description: Why a repair skips the key.}
        version: {type: integer, format: int64, description: Only in the history.}
        new_lease: {type: boolean, description: Whether a repair grants a lease in place of a missing one.}
        lease: {type: string, description: The decimal ID of the key's lease.}
        size: {type: integer, description: The size of the written or deleted value in bytes.}
        old_value_unknown: {type: boolean, description: Whether the version before an update or a deletion is compacted.}
        same_value: {type: boolean, description: Whether an update kept the value.}
        diff: {type: string, description: The hunks of a unified diff of the readable values. Only the first 20 changes have one.}
        hidden: {type: boolean, description: Whether the diff omits a secret.}
        truncated: {type: boolean, description: Whether the diff omits the end of a long value.}
    RepairPreview:
      type: object
      required: [counts, changes, skipped, reasons, unchanged, growth, warnings]
      properties:
        from: {type: string, description: "Only for a revert: the current revision."}
        to: {type: string, description: "Only for a revert: a revision that precedes the selected changes."}
        counts: {$ref: "#/components/schemas/ChangeCounts"}
        changes: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Change"}}
        skipped:
          type: object
          description: The keys that are left alone.
          required: [counts, changes]
          properties:
            counts: {$ref: "#/components/schemas/ChangeCounts"}
            changes: {type: array, maxItems: 1000, items: {$ref: "#/components/schemas/Change"}}
        reasons: {type: object, additionalProperties: {type: integer}, description: The number of skipped keys for each reason.}
        unchanged: {type: integer, description: The number of keys that already have the wanted contents.}
        growth: {type: integer, format: int64, description: The bytes by which the store grows.}
        warnings: {$ref: "#/components/schemas/Strings"}
        irreversible: {type: boolean, description: The replaced v3 values do not fit in the history.}
        obstacle: {type: string, description: Why the repair cannot be applied.}
        skips_all: {type: boolean, description: The obstacle is that all keys that differ are skipped.}
    RevertResult:
      type: object
      required: [reverted, revision, skipped, conflicts]
      properties:
        reverted: {type: integer, description: The number of keys that were written or deleted.}
        revision: {type: string, description: "The revision with these changes, or 0."}
        skipped: {type: integer, description: The number of keys that the preview skips.}
        conflicts: {type: integer, description: The number of keys that changed after the preview.}
        conflict_keys: {type: array, maxItems: 1000, items: {type: string}, description: "The first of these keys, in base64."}
    ID: {type: string, pattern: "^[0-9a-f]{1,16}$", description: A hexadecimal member or cluster ID.}
    Strings: {type: array, nullable: true, items: {type: string}}
    StringMap: {type: object, additionalProperties: {type: string}}

    # Console

    Load:
      type: object
      description: The load of a client, a prefix, an activity or the cluster. Fields that do not apply are absent.
      required: [requests, errors, received_bytes, sent_bytes, seconds, watches, lag]
      properties:
        name: {type: string, description: "The client's user, token or certificate name."}
        authenticated: {type: boolean, description: Whether the name is a user or a token.}
        address: {type: string}
        operation: {type: string, example: Range}
        prefix: {type: string, format: byte}
        requests: {type: number, description: Requests per second.}
        errors: {type: number, description: Failed requests per second.}
        received_bytes: {type: number, description: Bytes of requests per second.}
        sent_bytes: {type: number, description: Bytes of responses and events per second.}
        seconds: {type: number, description: The total duration of the requests of one second.}
        watches: {type: integer, description: Open watches.}
        lag: {type: integer, description: The v3 revisions or v2 indexes by which the slowest watch is behind.}
    BrowseEntry:
      type: object
      required: [key, size, created, modified]
      properties:
        key: {type: string, format: byte, description: The key of a directory ends with a slash.}
        dir: {type: boolean}
        truncated: {type: boolean, description: "The entry stands for v3 keys of 2,048 bytes or more that begin with `key`."}
        size: {type: integer, description: The length of the value in bytes.}
        value: {type: string, format: byte, description: Returned only for the key parameter.}
        created: {type: string, description: "A decimal index (v2) or revision (v3)."}
        modified: {type: string, description: "A decimal index (v2) or revision (v3)."}
        version: {type: integer, description: The number of writes to a v3 key since it was created.}
        lease: {type: string, description: The decimal ID of a v3 key's lease.}
        ttl_ms: {type: integer, format: int64, description: The time until the key expires.}
        time: {type: string, format: date-time, description: The time of a v3 key's last write.}
        author: {$ref: "#/components/schemas/Author"}
        totals: {$ref: "#/components/schemas/BrowseTotals"}
        text:
          type: object
          description: The readable form of the value. Returned only for the key parameter.
          required: [format, body]
          properties:
            format: {type: string, enum: [text, json, kubernetes, encrypted, binary]}
            title: {type: string, description: The kind and the name of a Kubernetes object.}
            body: {type: string, description: At most 256 KiB.}
            hidden: {type: boolean, description: The value is a Kubernetes Secret and is omitted.}
            truncated: {type: boolean}
    BrowseTotals:
      type: object
      description: Returned only if the caller can read all keys with the prefix.
      required: [keys, bytes]
      properties:
        keys: {type: integer}
        bytes: {type: integer, format: int64, description: The length of all values.}
        partial: {type: boolean, description: "There were too many keys to count, so the numbers are lower bounds."}
    Overview:
      type: object
      required: [time, name, health, causes, caller, members]
      properties:
        time: {type: string, format: date-time, description: The node's clock.}
        name: {type: string, description: The node that handled the request.}
        health: {type: string, enum: [healthy, degraded, unhealthy, error, unknown]}
        causes: {$ref: "#/components/schemas/Strings"}
        caller:
          type: object
          properties:
            auth_enabled: {type: boolean}
            guest_access: {$ref: "#/components/schemas/StringMap"}
            name: {type: string, description: The user or token. Empty while authentication is disabled.}
            root: {type: boolean, description: Whether the caller may do everything.}
            v2: {$ref: "#/components/schemas/CallerPermissions"}
            v3: {$ref: "#/components/schemas/CallerPermissions"}
        members:
          type: array
          items:
            type: object
            properties:
              id: {$ref: "#/components/schemas/ID"}
              name: {type: string, description: Empty until the member has started.}
              peer_urls: {$ref: "#/components/schemas/Strings"}
              client_urls: {$ref: "#/components/schemas/Strings"}
              state: {type: string, enum: [alive, lagging, failed]}
              leader: {type: boolean}
              voter: {type: boolean}
              replication:
                type: object
                description: The leader's record of the member. Absent without a leader, or if the member has not responded to it.
                properties:
                  term: {type: integer, format: int64}
                  lag: {type: integer, format: int64, description: The number of committed entries that the member lacks.}
                  last_contact_ms: {type: integer, format: int64}
        recent_outages: {$ref: "#/components/schemas/RecentOutages"}
        started: {type: string, format: date-time, description: When this member started. Absent until the node has joined a cluster.}
        store:
          type: object
          description: Absent until the node has joined a cluster.
          properties:
            size_bytes: {type: integer, format: int64}
            quota_bytes: {type: integer, format: int64}
            v2_keys: {type: integer, description: Includes directories.}
            v3_keys: {type: integer}
            leases: {type: integer}
            index: {type: string, description: The v2 store index in decimal.}
            revision: {type: string, description: The v3 revision in decimal.}
            last_backup: {type: string, format: date-time}
            last_snapshot: {type: string, format: date-time, description: Absent if backup_end_unknown is set.}
            recoverable_until: {type: string, format: date-time, description: The last point that the continuous backup can recover.}
            backup_end_unknown: {type: boolean, description: "Set if there is a continuous backup, but no leader reports its end."}
    CallerPermissions:
      type: array
      items:
        type: object
        properties:
          key: {type: string, format: byte, description: "A v2 pattern, or the start of a v3 range."}
          range_end: {type: string, format: byte}
          read: {type: boolean}
          write: {type: boolean}
    RecentOutages:
      type: array
      description: Descriptions of up to four outages that ended in the last hour. Absent if there were none.
      items: {type: string}
    ClusterEvent:
      type: object
      required: [kind, time, message]
      properties:
        kind: {type: string, enum: [elected, added, started, removed, restored, table_restored, unreachable, no_leader], description: The last two are outages.}
        time: {type: string, format: date-time, description: When the event occurred or the outage began.}
        end: {type: string, format: date-time, description: When the member returned or a leader was found.}
        ongoing: {type: boolean, description: Set for an outage that has not ended.}
        duration_ms: {type: integer, format: int64, description: How long an outage has lasted.}
        id: {$ref: "#/components/schemas/ID"}
        name: {type: string}
        term: {type: integer, format: int64}
        message: {type: string, example: member n3 was unreachable for 42s}
    ActivitySample:
      type: object
      properties:
        time: {type: integer, format: int64, description: The end of the interval in Unix seconds.}
        requests: {type: number, description: "Requests to this member per second, except status and management requests."}
        writes: {type: number, description: Writes in the whole cluster per second.}
        watches: {type: integer, description: The number of open watches.}
        latency_ms: {$ref: "#/components/schemas/Quantiles"}
        fsync_ms: {$ref: "#/components/schemas/Quantiles"}
    Quantiles:
      type: object
      description: Estimates from a histogram. Absent if the interval had no observations.
      properties:
        p50: {type: number}
        p99: {type: number}

    # Errors

    KeyError:
      type: object
      required: [errorCode, message, index]
      properties:
        errorCode: {type: integer, description: "See docs/reference/etcd-v2.md#errors.", example: 100}
        message: {type: string, example: Key not found}
        cause: {type: string, example: /app/color}
        index: {type: integer, format: int64, description: "The store index, or 0 if the request was not executed."}
    Message:
      type: object
      required: [message]
      properties:
        message: {type: string}
    APIError:
      type: object
      required: [error]
      properties:
        error: {type: string}
    BootstrapError:
      type: object
      required: [error_code, description]
      properties:
        error_code: {type: string}
        description: {type: string}
        bootstrap_status: {$ref: "#/components/schemas/BootstrapStatus"}
    V3Error:
      type: object
      required: [code, message, error]
      properties:
        code: {type: integer, description: The gRPC status code.}
        message: {type: string}
        error: {type: string, description: Same as message.}
    V3StreamError:
      type: object
      description: The error of a streaming method. If the response has already begun, this is its last line.
      required: [error]
      properties:
        error:
          type: object
          required: [code, message]
          properties:
            code: {type: integer, description: The gRPC status code.}
            grpc_code: {type: integer, description: Same as code.}
            http_code: {type: integer}
            http_status: {type: string}
            message: {type: string}

    # Keys and storage

    KeyWrite:
      type: object
      properties:
        value: {type: string}
        ttl: {type: integer, format: int64, minimum: 0, description: "Delete the key after this many seconds. If omitted, any TTL is removed."}
        dir: {type: boolean, description: Create a directory instead of a key.}
        prevExist: {type: boolean, description: "Write only if the key exists (true) or does not exist (false)."}
        prevValue: {type: string, minLength: 1, description: Write only if the key has this value.}
        prevIndex: {type: integer, format: int64, minimum: 0, description: Write only if the key has this modifiedIndex.}
        refresh: {type: boolean, description: Reset the TTL without changing the value or notifying watchers.}
        noValueOnSuccess: {type: boolean, description: Omit node and prevNode from the response.}
    Event:
      type: object
      required: [action]
      properties:
        action: {type: string, enum: [get, set, create, update, compareAndSwap, delete, compareAndDelete, expire]}
        node: {$ref: "#/components/schemas/Node"}
        prevNode: {$ref: "#/components/schemas/Node"}
    Node:
      type: object
      description: A key or directory. The root directory has no key and no indices.
      properties:
        key: {type: string, example: /app/color}
        value: {type: string, description: Bytes that are not valid UTF-8 are returned as U+FFFD.}
        dir: {type: boolean}
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}, description: The children of a directory.}
        ttl: {type: integer, format: int64, description: The remaining TTL in seconds.}
        expiration: {type: string, format: date-time}
        createdIndex: {type: integer, format: int64}
        modifiedIndex: {type: integer, format: int64}
    Quota:
      type: object
      required: [size_bytes, quota_bytes]
      properties:
        size_bytes: {type: integer, format: int64}
        quota_bytes: {type: integer, format: int64}
        v3_history_bytes: {type: integer, format: int64}
        capacity_bytes: {type: integer, format: int64, description: What a majority of the voters can hold.}
        memory_capacity_bytes: {type: integer, format: int64, description: "What their memory can hold, regardless of their disks."}
        source: {type: string, description: What determines the quota.}
        advice: {type: string, description: How to raise the quota.}
    Usage:
      type: object
      required: [size_bytes, quota_bytes, total, children, omitted, omitted_children]
      properties:
        size_bytes: {type: integer, format: int64}
        quota_bytes: {type: integer, format: int64}
        v3_history_bytes: {type: integer, format: int64}
        capacity_bytes: {type: integer, format: int64, description: What a majority of the voters can hold.}
        memory_capacity_bytes: {type: integer, format: int64, description: "What their memory can hold, regardless of their disks."}
        source: {type: string, description: What determines the quota.}
        advice: {type: string, description: How to raise the quota.}
        total: {$ref: "#/components/schemas/UsageEntry"}
        children: {type: array, items: {$ref: "#/components/schemas/UsageEntry"}, description: Largest first.}
        omitted: {$ref: "#/components/schemas/UsageEntry"}
        omitted_children: {type: integer, format: int64, description: The number of children that are summed up in omitted.}
        v3: {$ref: "#/components/schemas/UsageEntry"}
        leases:
          type: array
          description: The owners with the most leases, largest first. A last entry without an owner covers all other leases.
          items:
            type: object
            required: [bytes, count]
            properties:
              owner: {type: string}
              bytes: {type: integer, format: int64}
              count: {type: integer, format: int64}
    UsageEntry:
      type: object
      required: [bytes, nodes]
      properties:
        key: {type: string}
        dir: {type: boolean}
        bytes: {type: integer, format: int64}
        nodes: {type: integer, format: int64, description: The number of keys and directories.}

    # Members and authentication

    Member:
      type: object
      required: [id, name, peerURLs, clientURLs]
      properties:
        id: {$ref: "#/components/schemas/ID"}
        name: {type: string, description: Empty until the member has started.}
        peerURLs: {type: array, items: {type: string}}
        clientURLs: {type: array, items: {type: string}}
        isLearner: {type: boolean, description: Present if the member was added as a learner and has not been promoted.}
    NewMember:
      type: object
      required: [peerURLs]
      properties:
        peerURLs: {type: array, minItems: 1, items: {type: string, example: "http://10.0.0.4:2380"}}
        isLearner: {type: boolean, description: Keep the member a learner until it is promoted.}
    PeerURLs:
      type: object
      required: [peerURLs]
      properties:
        peerURLs: {type: array, minItems: 1, items: {type: string, example: "http://10.0.0.4:2380"}}
    User:
      type: object
      required: [user]
      properties:
        user: {type: string}
        roles: {type: array, items: {$ref: "#/components/schemas/Role"}}
    UserChange:
      type: object
      description: Use roles for a new user, and grant or revoke for an existing one.
      required: [user]
      properties:
        user: {type: string, description: Must match the name in the path.}
        password: {type: string, format: password, writeOnly: true, description: At most 72 bytes.}
        roles: {$ref: "#/components/schemas/Strings"}
        grant: {$ref: "#/components/schemas/Strings"}
        revoke: {$ref: "#/components/schemas/Strings"}
    Role:
      type: object
      description: Use permissions for a new role, and grant or revoke for an existing one.
      required: [role]
      properties:
        role: {type: string, description: Must match the name in the path.}
        permissions: {$ref: "#/components/schemas/Permissions"}
        grant: {$ref: "#/components/schemas/Permissions"}
        revoke: {$ref: "#/components/schemas/Permissions"}
    Permissions:
      type: object
      required: [kv]
      properties:
        kv:
          type: object
          description: Each entry is an exact path, or a prefix followed by an asterisk.
          properties:
            read: {$ref: "#/components/schemas/Strings"}
            write: {$ref: "#/components/schemas/Strings"}
    Token:
      type: object
      required: [id, role]
      properties:
        id: {type: string}
        role: {type: string}
        expires: {type: string, format: date-time}
        creator: {type: string}
        token: {type: string, format: password, description: The secret.}
    GuestAccess:
      type: object
      description: The keys that requests without credentials can access.
      required: [read, write]
      properties:
        read: {type: string, enum: [all, some, none]}
        write: {type: string, enum: [all, some, none]}

    # Status

    Status:
      type: object
      required: [health, message, causes, members, auth_enabled, swarm_mode, restore]
      properties:
        health: {type: string, enum: [healthy, degraded, unhealthy, error, unknown]}
        message: {type: string, description: "All causes, most severe first."}
        causes: {$ref: "#/components/schemas/Strings"}
        members:
          type: array
          items:
            type: object
            required: [name, uid, address, state, leader, voter]
            properties:
              name: {type: string}
              uid: {type: integer, format: int64}
              address: {type: string, description: The peer address.}
              state: {type: string, enum: [alive, lagging, failed]}
              leader: {type: boolean}
              voter: {type: boolean}
              learner: {type: boolean, description: Present if the member was added as a learner and has not been promoted.}
              disk_nearly_full: {type: boolean, description: Present if the member has reported less free space than its log may need.}
        auth_enabled: {type: boolean}
        guest_access: {$ref: "#/components/schemas/GuestAccess"}
        swarm_mode: {type: boolean, description: Whether the cluster has exactly one voter.}
        cluster_id: {$ref: "#/components/schemas/ID"}
        lineage_id: {type: string, description: "A random ID that distinguishes clusters with the same cluster ID. This field and cluster_id are absent until the node has learned them."}
        recent_outages: {$ref: "#/components/schemas/RecentOutages"}
        backup: {$ref: "#/components/schemas/Recoverable"}
        confirmed: {type: boolean, description: "Whether all members have joined, are reachable and have caught up."}
        restore: {$ref: "#/components/schemas/RestoreProgress"}
    SelfStats:
      type: object
      required: [name, id, state, startTime, leaderInfo, recvAppendRequestCnt, sendAppendRequestCnt]
      properties:
        name: {type: string}
        id: {$ref: "#/components/schemas/ID"}
        state: {type: string, example: StateLeader}
        startTime: {type: string, format: date-time}
        leaderInfo:
          type: object
          properties:
            leader: {$ref: "#/components/schemas/ID"}
            uptime: {type: string}
            startTime: {type: string, format: date-time}
        recvAppendRequestCnt: {type: integer, format: int64}
        recvPkgRate: {type: number, description: Requests per second.}
        recvBandwidthRate: {type: number, description: Bytes per second.}
        sendAppendRequestCnt: {type: integer, format: int64}
        sendPkgRate: {type: number, description: Requests per second.}
        sendBandwidthRate: {type: number, description: Bytes per second.}
    LeaderStats:
      type: object
      required: [leader, followers]
      properties:
        leader: {$ref: "#/components/schemas/ID"}
        followers:
          type: object
          description: Indexed by member ID.
          additionalProperties:
            type: object
            properties:
              latency:
                type: object
                description: In milliseconds.
                properties:
                  current: {type: number}
                  average: {type: number}
                  standardDeviation: {type: number}
                  minimum: {type: number}
                  maximum: {type: number}
              counts:
                type: object
                properties:
                  success: {type: integer, format: int64}
                  fail: {type: integer, format: int64}

    # Table backups and secrets

    BackupRequest:
      type: object
      required: [backup_id, location]
      properties:
        backup_id: {type: string, description: Must be unique within the location.}
        location: {type: string, description: "s3://BUCKET/PATH, or file:///PATH inside the member's --backup-dirs."}
        table_names: {type: array, items: {type: string}, description: The default is all tables.}
    BackupResult:
      type: object
      required: [backup_id, index, status, tables]
      properties:
        backup_id: {type: string}
        index: {type: integer, format: int64, description: The store index that was saved.}
        status: {type: string, enum: [completed, partial], description: A backup is partial if a requested table does not exist.}
        tables: {type: array, items: {$ref: "#/components/schemas/TableResult"}}
        warnings: {$ref: "#/components/schemas/Strings"}
    TableResult:
      type: object
      required: [name, status]
      properties:
        name: {type: string}
        status: {type: string, enum: [completed, failed, triggered, previewed, skipped]}
        error: {type: string}
    BackupProgress:
      type: object
      required: [backup_id, location, status]
      properties:
        backup_id: {type: string}
        location: {type: string}
        status: {type: string, enum: ["", running, completed, partial, failed], description: Empty if no backup has run.}
        error: {type: string}
        started: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        tables_done: {type: integer}
        tables: {type: integer}
        keys_done: {type: integer, format: int64}
        nodes_done: {type: integer, format: int64}
        nodes: {type: integer, format: int64, description: The number of keys and directories in the store.}
    BackupList:
      type: object
      required: [backups]
      properties:
        backups:
          type: array
          items:
            type: object
            required: [backup_id, timestamp, tables, location]
            properties:
              backup_id: {type: string}
              timestamp: {type: string, format: date-time}
              tables: {$ref: "#/components/schemas/Strings"}
              location: {type: string, description: The location to specify when restoring this backup.}
              antfly_version: {type: string}
        warnings: {$ref: "#/components/schemas/Strings"}
    RestoreRequest:
      type: object
      required: [backup_id, location]
      properties:
        backup_id: {type: string}
        location: {type: string}
        table_names: {type: array, items: {type: string}, description: The default is all tables in the backup. An empty list is rejected.}
        restore_mode: {$ref: "#/components/schemas/RestoreMode"}
        dry_run: {type: boolean, description: Verify the backup and return the preview without changing anything.}
    RestoreMode:
      type: string
      description: What happens to tables that already exist. The default is fail_if_exists.
      enum: [fail_if_exists, skip_if_exists, overwrite]
    RestoreResult:
      type: object
      required: [job_id, revision, status, tables, preview]
      properties:
        job_id: {type: string, description: Empty for a dry run.}
        revision: {type: integer, format: int64}
        status: {type: string, enum: [triggered, previewed]}
        preview: {$ref: "#/components/schemas/RepairPreview"}
        tables: {type: array, items: {$ref: "#/components/schemas/TableResult"}}
        warnings: {$ref: "#/components/schemas/Strings"}
    RestoreProgress:
      type: object
      nullable: true
      required: [job_id, backup_id, location, restore_mode, member, status, started, tables]
      properties:
        job_id: {type: string}
        revision: {type: integer, format: int64, description: Increases with every step of every restore.}
        backup_id: {type: string}
        location: {type: string}
        restore_mode: {$ref: "#/components/schemas/RestoreMode"}
        include_leased: {type: boolean, description: Whether keys with a lease or a TTL are restored too.}
        member: {$ref: "#/components/schemas/ID"}
        status: {type: string, enum: [running, completed, partial, failed]}
        started: {type: string, format: date-time}
        ended: {type: string, format: date-time}
        tables:
          type: array
          items:
            type: object
            required: [name, state, keys_done, keys]
            properties:
              name: {type: string}
              state: {type: string, enum: [waiting, copying, skipped, completed, failed]}
              error: {type: string}
              keys_done: {type: integer, format: int64}
              keys: {type: integer, format: int64}
              keys_skipped: {type: integer, format: int64, description: "How many of the keys are not restored, according to the preview."}
        warnings: {$ref: "#/components/schemas/Strings"}
    Secret:
      type: object
      required: [key, status]
      properties:
        key: {type: string}
        status: {type: string, enum: [configured_keystore, configured_env, configured_both]}
        env_var: {type: string, description: The environment variable that can supply the secret.}
        created_at: {type: string, format: date-time}
        updated_at: {type: string, format: date-time}
        error: {type: string, description: Why this member cannot use the stored secret.}

    # Nodes

    Agent:
      type: object
      required: [Config, Member, Stats]
      properties:
        Config:
          type: object
          properties:
            Datacenter: {type: string}
            PrimaryDatacenter: {type: string}
            NodeName: {type: string}
            NodeID: {$ref: "#/components/schemas/ID"}
            Server: {type: boolean}
            Version: {type: string}
            Revision: {type: string}
        Member: {$ref: "#/components/schemas/AgentMember"}
        Meta: {$ref: "#/components/schemas/StringMap"}
        Stats: {type: object, additionalProperties: {$ref: "#/components/schemas/StringMap"}}
    AgentMember:
      type: object
      required: [Name, Addr, Port, Tags, Status]
      properties:
        Name: {type: string}
        Addr: {type: string}
        Port: {type: integer}
        Tags: {$ref: "#/components/schemas/StringMap"}
        Status: {type: integer, description: "1 is alive, 2 is leaving, 3 is left, and 4 is failed."}
        ProtocolMin: {type: integer}
        ProtocolMax: {type: integer}
        ProtocolCur: {type: integer}
        DelegateMin: {type: integer}
        DelegateMax: {type: integer}
        DelegateCur: {type: integer}
    AgentMetrics:
      type: object
      required: [Timestamp, Gauges]
      properties:
        Timestamp: {type: string}
        Gauges:
          type: array
          items:
            type: object
            properties:
              Name: {type: string}
              Value: {type: number}
              Labels: {$ref: "#/components/schemas/StringMap"}
        Points: {type: array, maxItems: 0, items: {}}
        Counters: {type: array, maxItems: 0, items: {}}
        Samples: {type: array, maxItems: 0, items: {}}
    RaftConfiguration:
      type: object
      required: [Servers]
      properties:
        Index: {type: integer, description: Always 0.}
        Servers:
          type: array
          items:
            type: object
            required: [ID, Node, Address, Leader, Voter]
            properties:
              ID: {$ref: "#/components/schemas/ID"}
              Node: {type: string}
              Address: {type: string}
              Leader: {type: boolean}
              Voter: {type: boolean}
              ProtocolVersion: {type: string}
              LastIndex: {type: integer, format: int64}
    AutopilotHealth:
      type: object
      required: [Healthy, FailureTolerance, Servers]
      properties:
        Healthy: {type: boolean}
        FailureTolerance: {type: integer, description: The number of voters that can fail without a loss of quorum.}
        Servers:
          type: array
          items:
            type: object
            required: [ID, Name, Address, Leader, Healthy, Voter]
            properties:
              ID: {$ref: "#/components/schemas/ID"}
              Name: {type: string}
              Address: {type: string}
              SerfStatus: {type: string, enum: [alive, leaving, left, failed]}
              Version: {type: string}
              Leader: {type: boolean}
              Healthy: {type: boolean}
              Voter: {type: boolean}
              LastContact: {type: string, example: 12ms}
              LastTerm: {type: integer, format: int64}
              LastIndex: {type: integer, format: int64}
              StableSince: {type: string, format: date-time}

    # Bootstrap

    BootstrapRequest:
      type: object
      description: Most other fields of Redis Enterprise's format are ignored with a warning; see docs/reference/redis-enterprise.md.
      additionalProperties: true
      properties:
        action: {type: string, description: "If present, it must match the action in the path."}
        cluster:
          type: object
          properties:
            name: {type: string, description: The name of a new cluster.}
            nodes: {type: array, items: {type: string}, description: Peer addresses of the cluster to join.}
            rack_aware: {type: boolean}
        credentials:
          type: object
          description: The administrator to create or to authenticate as.
          properties:
            username: {type: string}
            password: {type: string, format: password, description: At most 72 bytes for a new cluster.}
        node:
          type: object
          properties:
            identity:
              type: object
              properties:
                uid: {type: integer, format: int64, description: The UID of a failed member to replace.}
                addr: {type: string}
                external_addr: {type: array, items: {type: string}}
                rack_id: {type: string}
                override_rack_id: {type: boolean}
            paths:
              type: object
              properties:
                persistent_path: {type: string}
                ephemeral_path: {type: string}
        license: {type: string}
        recovery_filename: {type: string, description: The snapshot or data directory on this node to recover from.}
        max_retries: {type: integer, minimum: 0, default: 3}
        retry_time: {type: number, default: 2, description: Seconds between attempts to join.}
    BootstrapStatus:
      type: object
      required: [state]
      properties:
        state: {type: string, enum: [idle, initiated, creating_cluster, joining_cluster, recovering_cluster, completed, error]}
        start_time: {type: string, format: date-time}
        end_time: {type: string, format: date-time}
        error_code: {type: string, description: "See docs/reference/redis-enterprise.md#error-codes."}
        error_details: {type: object, additionalProperties: true}
        warnings:
          type: array
          items:
            type: object
            properties:
              warning_type: {type: string}
              message: {type: string}
              details: {type: object, nullable: true, additionalProperties: true}
    NodeInfo:
      type: object
      description: Each endpoint returns a subset of these fields.
      properties:
        uid: {type: integer, format: int64}
        name: {type: string}
        addr: {type: string}
        external_addr: {$ref: "#/components/schemas/Strings"}
        status: {type: string, enum: [active, provisioning, down]}
        rack_id: {type: string}
        software_version: {type: string}
        architecture: {type: string}
        cores: {type: integer}
        total_memory: {type: integer, format: int64, description: In bytes.}
        uptime: {type: integer, format: int64, description: In seconds.}
        os_name: {type: string}
        os_family: {type: string}
        os_version: {type: string}
        os_semantic_version: {type: string}
        short_hostname: {type: string}
        persistent_storage_path: {type: string}
        persistent_storage_size: {type: number, description: In bytes.}
        ephemeral_storage_path: {type: string}
        ephemeral_storage_size: {type: number, description: In bytes.}
        available_addresses: {type: array, items: {$ref: "#/components/schemas/NodeAddress"}}
        available_addrs: {type: array, items: {$ref: "#/components/schemas/NodeAddress"}}
        supported_bigstore_drivers: {$ref: "#/components/schemas/Strings"}
    NodeAddress:
      type: object
      properties:
        address: {type: string}
        format: {type: string, enum: [ipv4, ipv6]}
        if_name: {type: string}
        private: {type: boolean}
    ClusterCheck:
      type: object
      required: [cluster_test_result, nodes]
      properties:
        cluster_test_result: {type: boolean}
        nodes:
          type: array
          items:
            type: object
            required: [node_uid, result]
            properties:
              node_uid: {type: integer, format: int64}
              result: {type: boolean}
              error: {type: string}

    # begin generated schemas: go test ./httpd/etcdv3 -run TestOpenAPIMatchesV3Methods -update
    V3AlarmMember: {type: object, properties: {memberID: {type: string, format: uint64}, alarm: {type: string, enum: [NONE, NOSPACE, CORRUPT]}}}
    V3AlarmRequest: {type: object, properties: {action: {type: string, enum: [GET, ACTIVATE, DEACTIVATE]}, memberID: {type: string, format: uint64}, alarm: {type: string, enum: [NONE, NOSPACE, CORRUPT]}}}
    V3AlarmResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, alarms: {type: array, items: {$ref: "#/components/schemas/V3AlarmMember"}}}}
    V3AuthDisableRequest: {type: object, properties: {}}
    V3AuthDisableResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthEnableRequest: {type: object, properties: {}}
    V3AuthEnableResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthRoleAddRequest: {type: object, properties: {name: {type: string}}}
    V3AuthRoleAddResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthRoleDeleteRequest: {type: object, properties: {role: {type: string}}}
    V3AuthRoleDeleteResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthRoleGetRequest: {type: object, properties: {role: {type: string}}}
    V3AuthRoleGetResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, perm: {type: array, items: {$ref: "#/components/schemas/V3Permission"}}}}
    V3AuthRoleGrantPermissionRequest: {type: object, properties: {name: {type: string}, perm: {$ref: "#/components/schemas/V3Permission"}}}
    V3AuthRoleGrantPermissionResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthRoleListRequest: {type: object, properties: {}}
    V3AuthRoleListResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, roles: {type: array, items: {type: string}}}}
    V3AuthRoleRevokePermissionRequest: {type: object, properties: {role: {type: string}, key: {type: string, format: byte}, range_end: {type: string, format: byte}}}
    V3AuthRoleRevokePermissionResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthStatusRequest: {type: object, properties: {}}
    V3AuthStatusResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, enabled: {type: boolean}, authRevision: {type: string, format: uint64}}}
    V3AuthUserAddRequest: {type: object, properties: {name: {type: string}, password: {type: string}, options: {$ref: "#/components/schemas/V3UserAddOptions"}, hashedPassword: {type: string}}}
    V3AuthUserAddResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthUserChangePasswordRequest: {type: object, properties: {name: {type: string}, password: {type: string}, hashedPassword: {type: string}}}
    V3AuthUserChangePasswordResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthUserDeleteRequest: {type: object, properties: {name: {type: string}}}
    V3AuthUserDeleteResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthUserGetRequest: {type: object, properties: {name: {type: string}}}
    V3AuthUserGetResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, roles: {type: array, items: {type: string}}}}
    V3AuthUserGrantRoleRequest: {type: object, properties: {user: {type: string}, role: {type: string}}}
    V3AuthUserGrantRoleResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthUserListRequest: {type: object, properties: {}}
    V3AuthUserListResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, users: {type: array, items: {type: string}}}}
    V3AuthUserRevokeRoleRequest: {type: object, properties: {name: {type: string}, role: {type: string}}}
    V3AuthUserRevokeRoleResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3AuthenticateRequest: {type: object, properties: {name: {type: string}, password: {type: string}}}
    V3AuthenticateResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, token: {type: string}}}
    V3CampaignRequest: {type: object, properties: {name: {type: string, format: byte}, lease: {type: string, format: int64}, value: {type: string, format: byte}}}
    V3CampaignResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, leader: {$ref: "#/components/schemas/V3LeaderKey"}}}
    V3CompactionRequest: {type: object, properties: {revision: {type: string, format: int64}, physical: {type: boolean}}}
    V3CompactionResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3Compare: {type: object, properties: {result: {type: string, enum: [EQUAL, GREATER, LESS, NOT_EQUAL]}, target: {type: string, enum: [VERSION, CREATE, MOD, VALUE, LEASE]}, key: {type: string, format: byte}, version: {type: string, format: int64}, create_revision: {type: string, format: int64}, mod_revision: {type: string, format: int64}, value: {type: string, format: byte}, lease: {type: string, format: int64}, range_end: {type: string, format: byte}}}
    V3DefragmentRequest: {type: object, properties: {}}
    V3DefragmentResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3DeleteRangeRequest: {type: object, properties: {key: {type: string, format: byte}, range_end: {type: string, format: byte}, prev_kv: {type: boolean}}}
    V3DeleteRangeResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, deleted: {type: string, format: int64}, prev_kvs: {type: array, items: {$ref: "#/components/schemas/V3KeyValue"}}}}
    V3DowngradeInfo: {type: object, properties: {enabled: {type: boolean}, targetVersion: {type: string}}}
    V3DowngradeRequest: {type: object, properties: {action: {type: string, enum: [VALIDATE, ENABLE, CANCEL]}, version: {type: string}}}
    V3DowngradeResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, version: {type: string}}}
    V3Event: {type: object, properties: {type: {type: string, enum: [PUT, DELETE]}, kv: {$ref: "#/components/schemas/V3KeyValue"}, prev_kv: {$ref: "#/components/schemas/V3KeyValue"}}}
    V3HashKVRequest: {type: object, properties: {revision: {type: string, format: int64}}}
    V3HashKVResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, hash: {type: integer}, compact_revision: {type: string, format: int64}, hash_revision: {type: string, format: int64}}}
    V3HashRequest: {type: object, properties: {}}
    V3HashResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, hash: {type: integer}}}
    V3KeyValue: {type: object, properties: {key: {type: string, format: byte}, create_revision: {type: string, format: int64}, mod_revision: {type: string, format: int64}, version: {type: string, format: int64}, value: {type: string, format: byte}, lease: {type: string, format: int64}}}
    V3LeaderKey: {type: object, properties: {name: {type: string, format: byte}, key: {type: string, format: byte}, rev: {type: string, format: int64}, lease: {type: string, format: int64}}}
    V3LeaderRequest: {type: object, properties: {name: {type: string, format: byte}}}
    V3LeaderResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, kv: {$ref: "#/components/schemas/V3KeyValue"}}}
    V3LeaseGrantRequest: {type: object, properties: {TTL: {type: string, format: int64}, ID: {type: string, format: int64}}}
    V3LeaseGrantResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, ID: {type: string, format: int64}, TTL: {type: string, format: int64}, error: {type: string}}}
    V3LeaseKeepAliveRequest: {type: object, properties: {ID: {type: string, format: int64}}}
    V3LeaseKeepAliveResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, ID: {type: string, format: int64}, TTL: {type: string, format: int64}}}
    V3LeaseLeasesRequest: {type: object, properties: {}}
    V3LeaseLeasesResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, leases: {type: array, items: {$ref: "#/components/schemas/V3LeaseStatus"}}}}
    V3LeaseRevokeRequest: {type: object, properties: {ID: {type: string, format: int64}}}
    V3LeaseRevokeResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3LeaseStatus: {type: object, properties: {ID: {type: string, format: int64}}}
    V3LeaseTimeToLiveRequest: {type: object, properties: {ID: {type: string, format: int64}, keys: {type: boolean}}}
    V3LeaseTimeToLiveResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, ID: {type: string, format: int64}, TTL: {type: string, format: int64}, grantedTTL: {type: string, format: int64}, keys: {type: array, items: {type: string, format: byte}}}}
    V3LockRequest: {type: object, properties: {name: {type: string, format: byte}, lease: {type: string, format: int64}}}
    V3LockResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, key: {type: string, format: byte}}}
    V3Member: {type: object, properties: {ID: {type: string, format: uint64}, name: {type: string}, peerURLs: {type: array, items: {type: string}}, clientURLs: {type: array, items: {type: string}}, isLearner: {type: boolean}}}
    V3MemberAddRequest: {type: object, properties: {peerURLs: {type: array, items: {type: string}}, isLearner: {type: boolean}}}
    V3MemberAddResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, member: {$ref: "#/components/schemas/V3Member"}, members: {type: array, items: {$ref: "#/components/schemas/V3Member"}}}}
    V3MemberListRequest: {type: object, properties: {linearizable: {type: boolean}}}
    V3MemberListResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, members: {type: array, items: {$ref: "#/components/schemas/V3Member"}}}}
    V3MemberPromoteRequest: {type: object, properties: {ID: {type: string, format: uint64}}}
    V3MemberPromoteResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, members: {type: array, items: {$ref: "#/components/schemas/V3Member"}}}}
    V3MemberRemoveRequest: {type: object, properties: {ID: {type: string, format: uint64}}}
    V3MemberRemoveResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, members: {type: array, items: {$ref: "#/components/schemas/V3Member"}}}}
    V3MemberUpdateRequest: {type: object, properties: {ID: {type: string, format: uint64}, peerURLs: {type: array, items: {type: string}}}}
    V3MemberUpdateResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, members: {type: array, items: {$ref: "#/components/schemas/V3Member"}}}}
    V3MoveLeaderRequest: {type: object, properties: {targetID: {type: string, format: uint64}}}
    V3MoveLeaderResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3ObserveRequest: {type: object, properties: {name: {type: string, format: byte}}}
    V3ObserveResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, kv: {$ref: "#/components/schemas/V3KeyValue"}}}
    V3Permission: {type: object, properties: {permType: {type: string, enum: [READ, WRITE, READWRITE]}, key: {type: string, format: byte}, range_end: {type: string, format: byte}}}
    V3ProclaimRequest: {type: object, properties: {leader: {$ref: "#/components/schemas/V3LeaderKey"}, value: {type: string, format: byte}}}
    V3ProclaimResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3PutRequest: {type: object, properties: {key: {type: string, format: byte}, value: {type: string, format: byte}, lease: {type: string, format: int64}, prev_kv: {type: boolean}, ignore_value: {type: boolean}, ignore_lease: {type: boolean}}}
    V3PutResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, prev_kv: {$ref: "#/components/schemas/V3KeyValue"}}}
    V3RangeRequest: {type: object, properties: {key: {type: string, format: byte}, range_end: {type: string, format: byte}, limit: {type: string, format: int64}, revision: {type: string, format: int64}, sort_order: {type: string, enum: [NONE, ASCEND, DESCEND]}, sort_target: {type: string, enum: [KEY, VERSION, CREATE, MOD, VALUE]}, serializable: {type: boolean}, keys_only: {type: boolean}, count_only: {type: boolean}, min_mod_revision: {type: string, format: int64}, max_mod_revision: {type: string, format: int64}, min_create_revision: {type: string, format: int64}, max_create_revision: {type: string, format: int64}}}
    V3RangeResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, kvs: {type: array, items: {$ref: "#/components/schemas/V3KeyValue"}}, more: {type: boolean}, count: {type: string, format: int64}}}
    V3RequestOp: {type: object, properties: {request_range: {$ref: "#/components/schemas/V3RangeRequest"}, request_put: {$ref: "#/components/schemas/V3PutRequest"}, request_delete_range: {$ref: "#/components/schemas/V3DeleteRangeRequest"}, request_txn: {$ref: "#/components/schemas/V3TxnRequest"}}}
    V3ResignRequest: {type: object, properties: {leader: {$ref: "#/components/schemas/V3LeaderKey"}}}
    V3ResignResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3ResponseHeader: {type: object, properties: {cluster_id: {type: string, format: uint64}, member_id: {type: string, format: uint64}, revision: {type: string, format: int64}, raft_term: {type: string, format: uint64}}}
    V3ResponseOp: {type: object, properties: {response_range: {$ref: "#/components/schemas/V3RangeResponse"}, response_put: {$ref: "#/components/schemas/V3PutResponse"}, response_delete_range: {$ref: "#/components/schemas/V3DeleteRangeResponse"}, response_txn: {$ref: "#/components/schemas/V3TxnResponse"}}}
    V3SnapshotRequest: {type: object, properties: {}}
    V3SnapshotResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, remaining_bytes: {type: string, format: uint64}, blob: {type: string, format: byte}, version: {type: string}}}
    V3StatusRequest: {type: object, properties: {}}
    V3StatusResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, version: {type: string}, dbSize: {type: string, format: int64}, leader: {type: string, format: uint64}, raftIndex: {type: string, format: uint64}, raftTerm: {type: string, format: uint64}, raftAppliedIndex: {type: string, format: uint64}, errors: {type: array, items: {type: string}}, dbSizeInUse: {type: string, format: int64}, isLearner: {type: boolean}, storageVersion: {type: string}, dbSizeQuota: {type: string, format: int64}, downgradeInfo: {$ref: "#/components/schemas/V3DowngradeInfo"}}}
    V3TxnRequest: {type: object, properties: {compare: {type: array, items: {$ref: "#/components/schemas/V3Compare"}}, success: {type: array, items: {$ref: "#/components/schemas/V3RequestOp"}}, failure: {type: array, items: {$ref: "#/components/schemas/V3RequestOp"}}}}
    V3TxnResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, succeeded: {type: boolean}, responses: {type: array, items: {$ref: "#/components/schemas/V3ResponseOp"}}}}
    V3UnlockRequest: {type: object, properties: {key: {type: string, format: byte}}}
    V3UnlockResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}}}
    V3UserAddOptions: {type: object, properties: {no_password: {type: boolean}}}
    V3WatchCancelRequest: {type: object, properties: {watch_id: {type: string, format: int64}}}
    V3WatchCreateRequest: {type: object, properties: {key: {type: string, format: byte}, range_end: {type: string, format: byte}, start_revision: {type: string, format: int64}, progress_notify: {type: boolean}, filters: {type: array, items: {type: string, enum: [NOPUT, NODELETE]}}, prev_kv: {type: boolean}, watch_id: {type: string, format: int64}, fragment: {type: boolean}}}
    V3WatchProgressRequest: {type: object, properties: {}}
    V3WatchRequest: {type: object, properties: {create_request: {$ref: "#/components/schemas/V3WatchCreateRequest"}, cancel_request: {$ref: "#/components/schemas/V3WatchCancelRequest"}, progress_request: {$ref: "#/components/schemas/V3WatchProgressRequest"}}}
    V3WatchResponse: {type: object, properties: {header: {$ref: "#/components/schemas/V3ResponseHeader"}, watch_id: {type: string, format: int64}, created: {type: boolean}, canceled: {type: boolean}, compact_revision: {type: string, format: int64}, cancel_reason: {type: string}, fragment: {type: boolean}, events: {type: array, items: {$ref: "#/components/schemas/V3Event"}}}}
    # end generated schemas
