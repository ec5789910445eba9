// Starts examples/desktop, and operates its window for desktop.mjs.
// Each line of input is a command with tab-separated arguments, and gets one line of output.

import java.awt.Component;
import java.awt.Container;
import java.awt.GridBagLayout;
import java.awt.KeyboardFocusManager;
import java.awt.Rectangle;
import java.awt.Robot;
import java.awt.Toolkit;
import java.awt.Window;
import java.awt.datatransfer.DataFlavor;
import java.awt.datatransfer.StringSelection;
import java.awt.event.KeyEvent;
import java.awt.event.WindowEvent;
import java.awt.geom.Rectangle2D;
import java.awt.image.BufferedImage;
import java.io.File;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Scanner;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import javax.imageio.ImageIO;
import javax.swing.JButton;
import javax.swing.JComponent;
import javax.swing.JLabel;
import javax.swing.JList;
import javax.swing.JPasswordField;
import javax.swing.JRootPane;
import javax.swing.JTextArea;
import javax.swing.SwingUtilities;
import javax.swing.text.JTextComponent;

public class DesktopUser {
    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        MainKt.main();
        Scanner input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String[] words = input.nextLine().split("\t");
            FutureTask<Object> command = new FutureTask<>(() -> run(words));
            SwingUtilities.invokeLater(command);
            System.out.println("result: " + command.get());
        }
        System.exit(0);
    }

    /** Runs a command. Actions return false if their widget isn't there or is disabled, and focus it as a mouse would. */
    static Object run(String[] words) throws Exception {
        return switch (words[0]) {
            case "look" -> String.join("|", widgets(Component.class).stream().map(DesktopUser::text).filter(Objects::nonNull).toList());
            case "click" -> click(words[1], words.length > 2 ? rowOf(words[2]) : widgets(Component.class));
            case "select" -> select(words[1]);
            case "type" -> type(words[1], words[2]);
            case "press" -> press(words[1].split("\\+"));
            case "focus" -> describe(KeyboardFocusManager.getCurrentKeyboardFocusManager().getFocusOwner());
            case "clipped" -> clipped();
            case "copy" -> copy(URLDecoder.decode(words[1], StandardCharsets.UTF_8));
            case "close" -> close(SwingUtilities.getWindowAncestor(widgets(JRootPane.class).get(0)));
            case "clipboard" -> Toolkit.getDefaultToolkit().getSystemClipboard().getData(DataFlavor.stringFlavor);
            case "screenshot" -> screenshot(new File(words[1]));
            default -> throw new IllegalArgumentException("unknown command: " + words[0]);
        };
    }

    static boolean click(String text, List<Component> candidates) {
        for (Component widget : candidates) {
            if (widget instanceof JButton button && button.isEnabled() && text.equals(button.getText())) {
                button.requestFocusInWindow();
                button.doClick(0);
                return true;
            }
        }
        return false;
    }

    static boolean select(String name) {
        for (JList<?> list : widgets(JList.class)) {
            if (names(list).contains(name)) {
                list.requestFocusInWindow();
                list.setSelectedIndex(names(list).indexOf(name));
                return true;
            }
        }
        return false;
    }

    static boolean type(String key, String value) {
        List<Component> row = rowOf(key);
        if (row.isEmpty() || !(row.get(1) instanceof JPasswordField field)) return false;
        field.requestFocusInWindow();
        field.setText(value);
        return true;
    }

    /** Presses a key combination, such as CONTROL and V, through the X server. The window receives it later. */
    static boolean press(String[] names) throws Exception {
        Robot robot = new Robot();
        int[] codes = new int[names.length];
        for (int i = 0; i < names.length; i++) codes[i] = KeyEvent.class.getField("VK_" + names[i]).getInt(null);
        for (int code : codes) robot.keyPress(code);
        for (int i = codes.length - 1; i >= 0; i--) robot.keyRelease(codes[i]);
        return true;
    }

    static boolean copy(String text) {
        Toolkit.getDefaultToolkit().getSystemClipboard().setContents(new StringSelection(text), null);
        return true;
    }

    /** Names a widget. One in a table is named with its key, as in "Show password" and "field password". */
    static String describe(Component widget) {
        if (widget == null) return "nothing";
        if (widget instanceof JList<?> list) return list.isSelectionEmpty() ? "list" : "list " + list.getSelectedValue();
        String name = widget instanceof JButton button ? button.getText() : widget instanceof JPasswordField ? "field" : "text";
        if (widget.getParent() == null || !(widget.getParent().getLayout() instanceof GridBagLayout grid)) return name;
        int row = grid.getConstraints(widget).gridy;
        for (Component cell : widget.getParent().getComponents()) {
            if (row >= 0 && grid.getConstraints(cell).gridy == row) return name + " " + text(cell);
        }
        return name;
    }

    /** Names the buttons that aren't entirely in view, and each start or end of a text that isn't. */
    static String clipped() throws Exception {
        List<String> clipped = new ArrayList<>();
        for (JComponent widget : widgets(JComponent.class)) {
            Rectangle visible = widget.getVisibleRect();
            if (widget instanceof JButton && !visible.getSize().equals(widget.getSize())) clipped.add(describe(widget));
            if (widget instanceof JLabel && visible.width < widget.getPreferredSize().width) clipped.add(describe(widget));
            if (widget instanceof JTextComponent field && !(widget instanceof JPasswordField)) {
                if (!isVisible(field, 0)) clipped.add("start of " + describe(widget));
                if (!isVisible(field, field.getText().length())) clipped.add("end of " + describe(widget));
            }
        }
        return String.join("|", clipped);
    }

    static boolean isVisible(JTextComponent field, int offset) throws Exception {
        Rectangle2D place = field.modelToView2D(offset);
        return place != null && field.getVisibleRect().contains(place.getX(), place.getCenterY());
    }

    static boolean close(Window window) {
        window.dispatchEvent(new WindowEvent(window, WindowEvent.WINDOW_CLOSING));
        return true;
    }

    static boolean screenshot(File file) throws Exception {
        JRootPane root = widgets(JRootPane.class).get(0);
        root.validate();
        var image = new BufferedImage(2 * root.getWidth(), 2 * root.getHeight(), BufferedImage.TYPE_INT_RGB);
        var graphics = image.createGraphics();
        graphics.scale(2, 2);
        root.print(graphics);
        return ImageIO.write(image, "png", file);
    }

    /** Returns the widgets from a key's label onwards. */
    static List<Component> rowOf(String key) {
        return widgets(Component.class).stream().dropWhile(it -> !(isLabel(it) && key.equals(text(it)))).toList();
    }

    static boolean isLabel(Component widget) {
        return widget instanceof JLabel || widget instanceof JTextArea;
    }

    static String text(Component widget) {
        if (widget instanceof JLabel label) return label.getText();
        if (widget instanceof JButton button) return button.getText();
        if (widget instanceof JTextComponent field) return field.getText();
        if (widget instanceof JList<?> list) return names(list).toString();
        return null;
    }

    static List<String> names(JList<?> list) {
        return IntStream.range(0, list.getModel().getSize()).mapToObj(i -> list.getModel().getElementAt(i).toString()).toList();
    }

    static <T> List<T> widgets(Class<T> type) {
        List<Component> all = new ArrayList<>(List.of(Window.getWindows()));
        for (int i = 0; i < all.size(); i++) {
            if (all.get(i) instanceof Container container) all.addAll(List.of(container.getComponents()));
        }
        return all.stream().filter(Component::isShowing).filter(type::isInstance).map(type::cast).toList();
    }
}
