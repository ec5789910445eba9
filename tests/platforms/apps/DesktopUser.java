// Starts examples/desktop and uses it through its widgets. Prints what a user would see.

import java.awt.Component;
import java.awt.Container;
import java.awt.Window;
import java.util.ArrayList;
import java.util.List;
import java.util.function.Predicate;
import javax.swing.JButton;
import javax.swing.JLabel;
import javax.swing.JList;
import javax.swing.JTextArea;
import javax.swing.JTextField;
import javax.swing.SwingUtilities;

public class DesktopUser {
    public static void main(String[] arguments) {
        try {
            MainKt.main();
            use();
            System.exit(0);
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static void use() throws Exception {
        System.out.println(find(JTextArea.class, it -> it.getText().startsWith("Waiting for")).getText());

        JList<?> names = find(JList.class, it -> true);
        System.out.println("second name: " + names.getModel().getElementAt(1));
        SwingUtilities.invokeLater(() -> names.setSelectedValue("smtp", false));
        // Unlike the first secret, this one has no user name.
        find(JLabel.class, it -> "password".equals(it.getText()) && it.getParent().getComponentCount() == 4);
        System.out.println("masked: " + find(JTextField.class, it -> true).getText().matches("\u2022+"));
        System.out.println("before: " + reveal());

        click("Rotate");
        click("Yes");
        System.out.println(find(JTextArea.class, it -> it.getText().startsWith("Rotated")).getText());
        System.out.println("after: " + reveal());
    }

    static String reveal() throws Exception {
        click("Show/hide");
        return find(JTextField.class, it -> !it.getText().startsWith("\u2022")).getText();
    }

    static void click(String text) throws Exception {
        SwingUtilities.invokeLater(find(JButton.class, it -> text.equals(it.getText()))::doClick);
    }

    /** Waits for a visible widget that matches, for up to two minutes. */
    static <T> T find(Class<T> type, Predicate<T> matches) throws Exception {
        List<T> found = new ArrayList<>();
        for (int attempt = 0; attempt < 1200; attempt++) {
            SwingUtilities.invokeAndWait(() -> widgets(type).stream().filter(matches).forEach(found::add));
            if (!found.isEmpty()) return found.get(0);
            Thread.sleep(100);
        }
        List<String> status = widgets(JTextArea.class).stream().map(JTextArea::getText).toList();
        throw new IllegalStateException("no matching " + type.getSimpleName() + " appeared; the status is " + status);
    }

    static <T> List<T> widgets(Class<T> type) {
        List<Component> all = new ArrayList<>(List.of(Window.getWindows()));
        for (int i = 0; i < all.size(); i++) {
            if (all.get(i) instanceof Container container) all.addAll(List.of(container.getComponents()));
        }
        return all.stream().filter(Component::isShowing).filter(type::isInstance).map(type::cast).toList();
    }
}
