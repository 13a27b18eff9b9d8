// A NestJS job that every replica schedules and one runs. See docs/guides/coordination.md.
import { createClient, type Handle } from "@holdfast/client";
import { Injectable, Logger, Module, type OnApplicationShutdown } from "@nestjs/common";
import { Cron, ScheduleModule } from "@nestjs/schedule";

const endpoints = (process.env.HOLDFAST_ENDPOINTS ?? "http://127.0.0.1:7480").split(",");

@Injectable()
export class Holdfast implements OnApplicationShutdown {
  readonly client = createClient({ endpoints });

  async onApplicationShutdown() {
    // Waits for running jobs. The close fails if the cluster is unreachable, and the session then expires.
    await this.client.close({ timeoutMs: Infinity }).catch((e) => Logger.warn(e));
  }
}

@Injectable()
export class Reports {
  constructor(private readonly holdfast: Holdfast) {}

  @Cron("0 * * * *", { name: "report", timeZone: "UTC", waitForCompletion: true })
  async hourly() {
    await using handle = await this.holdfast.client.lock("cron/report").tryAcquire({ minHoldMs: 300_000 });
    if (handle === undefined) return; // another replica runs the job, or has run it
    await this.send(handle);
    handle.check(); // throws if the lock was lost
  }

  async send(handle: Handle) {
    console.log("report sent"); // The work goes here. Pass handle.signal to calls that can be aborted.
  }
}

@Module({ imports: [ScheduleModule.forRoot()], providers: [Holdfast, Reports] })
export class AppModule {}
