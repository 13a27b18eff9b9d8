// Checks and compiles only the given source files into dist. Mutation tests use it, because tsc checks every file.
import ts from "typescript";

const { options } = ts.getParsedCommandLineOfConfigFile("tsconfig.json", { declaration: false }, ts.sys);
const files = process.argv.slice(2);
const program = ts.createProgram(files, options);
for (const file of files) {
  // With noEmitOnError, this reports the errors of that file.
  const { diagnostics } = program.emit(program.getSourceFile(file));
  if (diagnostics.length > 0) {
    process.stderr.write(ts.formatDiagnostics(diagnostics, ts.createCompilerHost(options)));
    process.exit(1);
  }
}
