// Builds the console into the directory given as the first argument. The output depends only on the source and the lock file.
import { build } from "esbuild";
import { readFileSync, rmSync, writeFileSync } from "node:fs";

const outdir = process.argv[2];
rmSync(outdir, { recursive: true, force: true });
await build({
  entryPoints: { app: "src/main.tsx", style: "src/style.css", index: "src/index.html", icon: "src/icon.svg" },
  loader: { ".html": "copy", ".svg": "copy" },
  target: ["chrome123", "firefox120", "safari17.5"],
  format: "esm",
  bundle: true,
  minify: true,
  legalComments: "none",
  outdir,
});

const { dependencies } = JSON.parse(readFileSync("package.json", "utf8"));
const licenses = Object.entries(dependencies).map(
  ([name, version]) => `${name} ${version}\n\n${readFileSync(`node_modules/${name}/LICENSE`, "utf8").trim()}\n`,
);
writeFileSync(`${outdir}/licenses.txt`, licenses.join("\n\n"));
