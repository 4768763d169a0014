// `node build.js FOLDER` prints the editor as one script. It first installs its packages into FOLDER, if they are missing or outdated.
const { execSync } = require("child_process");
const fs = require("fs");
const path = require("path");

const installed = path.resolve(process.argv[2]);
const sources = path.join(__dirname, "src");

// A complete installation ends with a copy of its lock file.
const lock = fs.readFileSync(path.join(__dirname, "package-lock.json"));
const stamp = path.join(installed, "installed.json");
if (!fs.existsSync(stamp) || !lock.equals(fs.readFileSync(stamp))) {
  fs.rmSync(installed, { recursive: true, force: true });
  fs.mkdirSync(installed, { recursive: true });
  for (const name of ["package.json", "package-lock.json"]) fs.copyFileSync(path.join(__dirname, name), path.join(installed, name));

  const npm = "npm ci --ignore-scripts --include=dev --include=optional --no-audit --no-fund --loglevel=error";
  execSync(npm, { cwd: installed, stdio: ["ignore", process.stderr, process.stderr] });
  fs.writeFileSync(stamp, lock);
}

const esbuild = require(path.join(installed, "node_modules", "esbuild"));

const installedPackages = {
  name: "installed-packages",
  setup(build) {
    build.onResolve({ filter: /^[^./]/ }, ({ path: name, importer, kind }) =>
      importer.startsWith(sources) ? build.resolve(name, { kind, resolveDir: installed }) : undefined,
    );
  },
};

// The view reads the user's input back from its text nodes, so an escape from `assets/js/sinks.js` would end up in the data. It gets the
// browser's own functions, which that script keeps under these names. All other code, such as that for removed lines, is still escaped.
const VERBATIM = { createTextNode: "createVerbatimTextNode", nodeValue: "verbatimNodeValue" };
const verbatimView = {
  name: "verbatim-view",
  setup(build) {
    build.onLoad({ filter: /@codemirror[\\/]view[\\/]/ }, async (file) => {
      const options = { mangleProps: new RegExp(`^(${Object.keys(VERBATIM).join("|")})$`), mangleCache: VERBATIM };
      const { code } = await esbuild.transform(fs.readFileSync(file.path, "utf8"), options);
      return { contents: code };
    });
  },
};

esbuild
  .build({
    entryPoints: [path.join(sources, "editor.js")],
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    loader: { ".css": "text" },
    // The licences need not be in the script, because the third-party notices of the release packages contain them.
    legalComments: "none",
    plugins: [installedPackages, verbatimView],
    write: false,
  })
  .then(
    (result) => process.stdout.write(result.outputFiles[0].contents),
    // esbuild has printed the errors.
    () => process.exit(1),
  );
