import type { Duration } from "@bufbuild/protobuf/wkt";
import type { ListOutagesResponse } from "@gen/history_pb";
import { createContext, type ReactNode, use } from "react";
import { useOutages } from "@/api/queries";
import { dateAge } from "@/lib/clock";
import { formatDuration, formatTime, millis, NONE } from "@/lib/format";
import { ReadTimeContext } from "./states";

const OutagesContext = createContext<ListOutagesResponse | undefined>(undefined);

/** Reads the cluster's outages once for all the ages on a page. */
export function OutagesProvider({ children }: { children: ReactNode }) {
  return <OutagesContext value={useOutages().data}>{children}</OutagesContext>;
}

const useAge = (age?: Duration) => dateAge(millis(age), use(ReadTimeContext), use(OutagesContext));

/** How long something has lasted, including outages. */
export function Elapsed({ age }: { age?: Duration }) {
  const { elapsed } = useAge(age);
  return age ? formatDuration(elapsed) : NONE;
}

/** How long something has lasted, and when it began. */
export function Since({ age }: { age?: Duration }) {
  const { start, exact } = useAge(age);
  return (
    <>
      <div>
        <Elapsed age={age} />
      </div>
      {age && (
        <div className="secondary">
          since {exact ? formatTime(start) : `${formatTime(start).slice(0, -3)} or earlier`}
        </div>
      )}
    </>
  );
}
