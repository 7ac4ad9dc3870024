// Components that all pages share.
import type { ComponentChildren, InputHTMLAttributes } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { APIError } from "./api";
import { type Commands, commandsFor } from "./commands";
import { formatRelative, formatTime, sentence } from "./format";
import { useAction } from "./hooks";
import { clockSkewOf, useOverview } from "./overview";

export type Tone = "good" | "warning" | "bad" | "neutral" | "accent";

interface Parent {
  children?: ComponentChildren;
}

export const useCommands = (): Commands => commandsFor(useOverview().caller);

const icons = {
  chevron: "m6 4 4 4-4 4",
  folder: "M2 4.5a1 1 0 0 1 1-1h3l1.5 2H13a1 1 0 0 1 1 1V12a1 1 0 0 1-1 1H3a1 1 0 0 1-1-1z",
  key: "M4.5 2h4.7L12.5 5.3V13a1 1 0 0 1-1 1h-7a1 1 0 0 1-1-1V3a1 1 0 0 1 1-1zM9 2v3.5h3.5",
  clock: "M8 2.5a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11zM8 5v3.2l2 1.3",
  copy: "M6.5 5.5h6a1 1 0 0 1 1 1v6a1 1 0 0 1-1 1h-6a1 1 0 0 1-1-1v-6a1 1 0 0 1 1-1zM2.5 10V3.5a1 1 0 0 1 1-1H10",
  check: "m3.5 8.5 3 3 6-7",
  plus: "M8 3v10M3 8h10",
  alert: "M8 4v4.5M8 11.5v.1",
  close: "m4.5 4.5 7 7m0-7-7 7",
};

export const Icon = ({ name }: { name: keyof typeof icons }) => (
  <svg class={`icon ${name}`} viewBox="0 0 16 16" aria-hidden="true">
    <path d={icons[name]} />
  </svg>
);

export const Badge = ({ tone = "neutral", children }: Parent & { tone?: Tone }) => <span class={`badge ${tone}`}>{children}</span>;

export const Card = ({ title, actions, children }: Parent & { title: string; actions?: ComponentChildren }) => (
  <section class="card">
    <header>
      <h2>{title}</h2>
      {actions && <div class="actions">{actions}</div>}
    </header>
    {children}
  </section>
);

/** Explains why there is nothing to show, and what to do about it. */
export const Empty = ({ title, children }: Parent & { title: string }) => (
  <div class="empty">
    <strong>{title}</strong>
    {children}
  </div>
);

export const Notice = ({ tone, children }: Parent & { tone: Tone }) => (
  <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
    {children}
  </div>
);

export const Warnings = ({ warnings }: { warnings: string[] }) => (
  <>
    {warnings.map((warning) => (
      <Notice tone="warning">{sentence(warning)}</Notice>
    ))}
  </>
);

/** Shows an error, if there is one. After a failed change, it also says whether the change may have been applied. */
export function Failure({ error, change }: { error?: Error; change?: boolean }) {
  const { caller } = useOverview();
  if (!error) return null;
  const status = error instanceof APIError ? error.status : undefined;
  if (error instanceof APIError && error.denied && caller.auth_enabled) {
    return (
      <Notice tone="bad">
        <strong>Permission denied.</strong> Ask an administrator to grant the permission to a role of {caller.name}, or log in as another user.
      </Notice>
    );
  }
  const unknown = change && status !== undefined && ([0, 500, 502, 504].includes(status) || /outcome unknown|timed out/.test(error.message));
  return (
    <Notice tone="bad">
      {sentence(error.message)} {unknown && "The change may have been applied. Check the result before you try again."}
    </Notice>
  );
}

/** A table that becomes a list on a narrow screen. Each row has one cell per column. */
export function Table({ columns, rows }: { columns: string[]; rows: { key: string; cells: ComponentChildren[] }[] }) {
  return (
    <table>
      <thead>
        <tr>
          {columns.map((column) => (
            <th scope="col">{column || <span class="hidden">Actions</span>}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ key, cells }) => (
          <tr key={key}>
            {cells.map((cell, i) => (
              <td data-label={columns[i]}>{columns[i] ? <div>{cell}</div> : <div class="actions">{cell}</div>}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Shows a time relative to the node's clock, which may differ from the browser's. If the members' clocks differ, it shows the time as recorded. */
export function Time({ at }: { at: string }) {
  const overview = useOverview();
  return (
    <time dateTime={at} title={formatTime(at)}>
      {clockSkewOf(overview).length > 0 ? formatTime(at) : formatRelative(at, overview.time)}
    </time>
  );
}

export const Progress = ({ label, done, total }: { label: string; done: number; total: number }) => (
  <progress aria-label={label} value={done} max={Math.max(total, 1)} />
);

/** A group of mutually exclusive buttons. */
export function Choice<T extends string>(props: { label: string; options: T[]; value: T; onChange: (value: T) => void }) {
  return (
    <div class="choice" role="group" aria-label={props.label}>
      {props.options.map((option) => (
        <button type="button" aria-pressed={option === props.value} onClick={() => props.onChange(option)}>
          {option}
        </button>
      ))}
    </div>
  );
}

/** Holds the values of a form. bind returns the properties that connect a Field or a Select to one of them. */
export function useFields<T extends Record<string, string>>(initial: T) {
  const [values, setValues] = useState(initial);
  const bind = (name: keyof T) => ({ value: values[name], onValue: (value: string) => setValues((old) => ({ ...old, [name]: value })) });
  return [values, bind] as const;
}

interface FieldProps {
  label: string;
  hint?: string;
  value: string;
  onValue: (value: string) => void;
}

export function Field({ label, hint, onValue, ...input }: FieldProps & Partial<InputHTMLAttributes<HTMLInputElement>>) {
  const id = useId();
  const attributes = { autocomplete: "off", autocapitalize: "off", spellcheck: false, ...input } as InputHTMLAttributes<HTMLInputElement>;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <input id={id} aria-describedby={hint && `${id}-hint`} {...attributes} onInput={(e) => onValue(e.currentTarget.value)} />
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export const Checkbox = ({ checked, onValue, children }: Parent & { checked: boolean; onValue: (checked: boolean) => void }) => (
  <label>
    <input type="checkbox" checked={checked} onChange={(e) => onValue(e.currentTarget.checked)} /> {children}
  </label>
);

/** A drop-down list. */
export function Select({ label, value, onValue, options }: FieldProps & { options: [value: string, label: string][] }) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} value={value} onChange={(e) => onValue(e.currentTarget.value)}>
        {options.map(([value, label]) => (
          <option value={value}>{label}</option>
        ))}
      </select>
    </div>
  );
}

/** Copies text. The Clipboard API is available only on localhost and with TLS. */
async function copy(text: string) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const fill = (e: ClipboardEvent) => (e.clipboardData?.setData("text/plain", text), e.preventDefault());
  document.addEventListener("copy", fill, { once: true });
  if (!document.execCommand("copy")) throw new Error("the browser denied access to the clipboard");
}

export function CopyButton({ text, label, compact }: { text: () => string; label: string; compact?: boolean }) {
  const [result, setResult] = useState("");
  const click = async () => {
    setResult(
      await copy(text()).then(
        () => "Copied",
        () => "Copying failed",
      ),
    );
    setTimeout(() => setResult(""), 1500);
  };
  return (
    <button type="button" class="quiet" title={result || label} onClick={click}>
      <Icon name={!result ? "copy" : result === "Copied" ? "check" : "close"} />
      <span class={compact ? "hidden" : ""}>{label}</span>
      <span class="hidden" role="status">
        {result}
      </span>
    </button>
  );
}

export const Command = ({ text, label = "Copy command" }: { text: string; label?: string }) => (
  <div class="command">
    <code>{text}</code>
    <CopyButton text={() => text} label={label} compact />
  </div>
);

export interface DialogProps {
  onClose: () => void;
}

interface FormDialogProps extends Parent, DialogProps {
  title: string;
  /** The label of the button that calls onSubmit. Without it, the dialog only informs. */
  action?: string;
  /** The dialog closes when this succeeds, unless the result is "keep open". Without it, the button is disabled. */
  onSubmit?: () => Promise<unknown>;
  destructive?: boolean;
  wide?: boolean;
  /** A word that the user must type to confirm. */
  confirmation?: string;
  /** Escape does not close the dialog, because it holds unsaved work. */
  dirty?: boolean;
  /** The equivalent command. */
  command?: string;
}

/** A modal form that confirms an action, runs it, and shows its error. */
export function Dialog({ title, action, onSubmit, destructive, wide, confirmation, dirty, command, onClose, children }: FormDialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const { busy, error, run } = useAction();
  const [typed, setTyped] = useState("");
  useLayoutEffect(() => {
    const element = dialog.current!;
    element.showModal();
    // Pressing Enter twice must not confirm a destructive action.
    element.querySelector<HTMLElement>("input, select, textarea, footer button")?.focus();
  }, []);
  const close = () => dialog.current?.close(); // restores the focus, and then calls onClose
  const submit = (e: Event) => {
    e.preventDefault();
    if (!busy && onSubmit) run(async () => (await onSubmit()) === "keep open" || close());
  };
  const shortcut = (e: KeyboardEvent) => {
    if (e.key === "Escape" && (busy || dirty)) e.preventDefault();
    if (e.key === "Enter" && (e.ctrlKey || e.metaKey) && !destructive) dialog.current!.querySelector("form")!.requestSubmit();
  };
  return (
    <dialog ref={dialog} class={wide ? "wide" : ""} aria-labelledby={id} onClose={onClose} onKeyDown={shortcut}>
      <form onSubmit={submit}>
        <h2 id={id}>{title}</h2>
        {children}
        {confirmation && <Field label={`Type “${confirmation}” to confirm`} required pattern={confirmation} value={typed} onValue={setTyped} />}
        {command && (
          <div class="field">
            <small>Equivalent command</small>
            <Command text={command} />
          </div>
        )}
        <Failure error={error} change />
        <footer class="actions">
          <button type="button" aria-disabled={busy} onClick={() => busy || close()}>
            {action ? "Cancel" : "Close"}
          </button>
          {action && (
            <button class={destructive ? "danger" : "primary"} disabled={!onSubmit} aria-disabled={busy}>
              {busy ? "Working…" : action}
            </button>
          )}
        </footer>
      </form>
    </dialog>
  );
}

/** A button that opens a dialog. */
export function DialogButton(props: Parent & { dialog: (props: DialogProps) => ComponentChildren; class?: string; label?: string }) {
  const [open, setOpen] = useState(false);
  return (
    <>
      <button type="button" class={props.class} aria-label={props.label} onClick={() => setOpen(true)}>
        {props.children}
      </button>
      {open && props.dialog({ onClose: () => setOpen(false) })}
    </>
  );
}
