import { type CSSVariablesResolver, createTheme } from "@mantine/core";

export const theme = createTheme({
  fontFamily: '"Inter Variable", system-ui, sans-serif',
  fontSizes: { xs: "0.75rem", sm: "0.8125rem", md: "0.8125rem" },
  primaryColor: "indigo",
  primaryShade: 8,
  defaultRadius: 6,
  respectReducedMotion: true,
  colors: {
    dark: [
      "#e3e6ed",
      "#c0c6d2",
      "#9aa3b4",
      "#6b7486",
      "#363d4b",
      "#2a303c",
      "#1f242e",
      "#171b23",
      "#12151c",
      "#0e1117",
    ],
  },
  components: {
    Button: { defaultProps: { size: "xs", fw: 500 } },
    SegmentedControl: { defaultProps: { size: "xs" } },
    Modal: {
      defaultProps: { transitionProps: { duration: 0 }, closeButtonProps: { "aria-label": "Close" } },
      styles: { title: { fontSize: "1rem", fontWeight: 600 } },
    },
  },
});

// Mantine's default text colors do not reach the WCAG AA contrast ratio.
const textColors = {
  "--mantine-color-text": "var(--text)",
  "--mantine-color-dimmed": "var(--neutral)",
  "--mantine-color-placeholder": "var(--neutral)",
  "--mantine-color-error": "var(--danger)",
};

export const cssVariables: CSSVariablesResolver = () => ({ variables: {}, light: textColors, dark: textColors });
