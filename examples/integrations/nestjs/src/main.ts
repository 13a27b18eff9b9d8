import { NestFactory } from "@nestjs/core";

import { AppModule } from "./app.js";

export const app = await NestFactory.createApplicationContext(AppModule, { logger: ["error", "warn"] });
app.enableShutdownHooks();
