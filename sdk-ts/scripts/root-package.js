// Prints the package.json of the repository's root. npm installs only the root of a Git URL, so that file
// describes this package, with its paths one directory down.
import { readFileSync } from "node:fs";

const manifest = readFileSync(new URL("../package.json", import.meta.url), "utf8");
const root = JSON.parse(manifest.replaceAll('"./dist/', '"./sdk-ts/dist/'));
delete root.type; // it would apply to every script in the repository; sdk-ts/package.json has it
delete root.devDependencies;
root.files = ["sdk-ts/dist", "!sdk-ts/dist/esm/scripted", "sdk-ts/package.json"];
root.scripts = { prepare: "cd sdk-ts && npm ci --include dev --ignore-scripts --no-audit --no-fund && npm run build" };
console.log(JSON.stringify({ "//": "Generated from sdk-ts/package.json by `make generate`", ...root }, null, 2));
