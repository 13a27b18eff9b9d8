import { defineConfig } from "vite";

export default defineConfig({
  // handler.go adjusts the relative URLs in index.html to the depth of each route.
  base: "./",
  // The paths in tsconfig.json do not apply to the SDK's generated code, which is outside this directory.
  resolve: { tsconfigPaths: true, dedupe: ["@bufbuild/protobuf"] },
  build: {
    outDir: "dist/app",
    // The content security policy does not allow fonts in data: URLs.
    assetsInlineLimit: 0,
    // There is one bundle, so an open tab can still navigate while its node is down or was upgraded.
    chunkSizeWarningLimit: 1200,
    license: { fileName: "licenses.txt" },
    // The libraries' "use client" directives matter only for server-side rendering.
    rolldownOptions: { checks: { moduleLevelDirective: false, pluginTimings: false } },
    reportCompressedSize: false,
  },
  server: { proxy: { "/holdfast.v1.": process.env.HOLDFAST_URL ?? "http://127.0.0.1:7480" } },
});
