import { Link, useRouteError } from "react-router";
import { Page } from "@/components/layout";
import { Empty, Notice } from "@/components/states";
import { consoleRoot } from "@/lib/root";

export function NotFoundPage() {
  return (
    <Page title="Page not found">
      <div className="card">
        <Empty title="There is nothing at this address">
          <Link to="/">Go to the overview</Link>
        </Empty>
      </div>
    </Page>
  );
}

export function CrashPage() {
  return (
    <Notice tone="danger" title="The console could not show this page">
      {String(useRouteError())} <a href={consoleRoot.href}>Reload the console</a>
    </Notice>
  );
}
