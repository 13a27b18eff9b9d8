import "uplot/dist/uPlot.min.css";
import { Box, ColorSwatch, Group, useComputedColorScheme } from "@mantine/core";
import { useElementSize } from "@mantine/hooks";
import { useEffect, useEffectEvent, useRef, useState } from "react";
import uPlot from "uplot";
import { formatTime, localDateTime, NONE } from "@/lib/format";

export interface ChartSpec {
  title: string;
  series: { label: string; color: string }[];
  format: (value: number) => string;
  /** The allowed distances between ticks of the value axis. Default: decimal steps. */
  steps?: number[];
}

const HEIGHT = 140;
const TIME_STEPS = [1, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600].map((seconds) => seconds * 1000);

function plotOptions(spec: ChartSpec, width: number, dark: boolean): uPlot.Options {
  const axis = {
    stroke: dark ? "#9fa8b9" : "#586174",
    font: '11px "Inter Variable", sans-serif',
    ticks: { show: false },
  };
  return {
    width,
    height: HEIGHT,
    ms: 1,
    padding: [10, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false } },
    scales: { y: { range: (_, _min, max) => [0, max * 1.1 || 1] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 60,
        incrs: TIME_STEPS,
        grid: { show: false },
        values: (_, times, _axis, _space, step) =>
          times.map((time) => localDateTime(time).slice(11, step < 60_000 ? 19 : 16)),
      },
      {
        ...axis,
        size: 54,
        space: 26,
        incrs: spec.steps,
        grid: { stroke: "#8884", width: 1 },
        values: (_, values) => values.map(spec.format),
      },
    ],
    series: [
      {},
      ...spec.series.map(({ color }) => ({
        stroke: color,
        fill: `${color}18`,
        width: 1.5,
        points: { show: true, size: 3, fill: color },
      })),
    ],
  };
}

interface Props {
  /** Must be a constant. */
  spec: ChartSpec;
  /** The times, and then one array per series. */
  data: [number[], ...(number | null)[][]];
  /** The value of each series over the whole period. The legend shows these unless the pointer is on the chart. */
  overall: (number | null)[];
}

/** A time series chart. */
export function Chart({ spec, data, overall }: Props) {
  const { ref, width } = useElementSize<HTMLDivElement>();
  const container = useRef<HTMLDivElement>(null);
  const dark = useComputedColorScheme() === "dark";
  const [plot, setPlot] = useState<uPlot>();
  const [hovered, setHovered] = useState<number | null>();
  const currentData = useEffectEvent(() => data);

  useEffect(() => {
    if (!container.current || width === 0) return;
    const hooks = { setCursor: [(self: uPlot) => setHovered(self.cursor.idx)] };
    const created = new uPlot({ ...plotOptions(spec, width, dark), hooks }, currentData(), container.current);
    setPlot(created);
    return () => created.destroy();
  }, [spec, width, dark]);
  useEffect(() => plot?.setData(data), [plot, data]);

  const [time, ...values] = (
    typeof hovered === "number" ? data.map((column) => column[hovered]) : [null, ...overall]
  ).map((value) => value ?? undefined);
  return (
    <div ref={ref}>
      <Box ref={container} h={HEIGHT} role="img" aria-label={`Chart: ${spec.title}`} />
      <Group gap="0 0.8rem" px="md" pb={8} className="secondary">
        {spec.series.map(({ label, color }, index) => (
          <Group key={label} gap={5}>
            <ColorSwatch color={color} size={8} withShadow={false} />
            {label} <b>{values[index] === undefined ? NONE : spec.format(values[index])}</b>
          </Group>
        ))}
        <Box ml="auto">{time === undefined ? "Overall" : formatTime(time)}</Box>
      </Group>
    </div>
  );
}
