// Swing layout helpers.

import java.awt.BorderLayout
import java.awt.GridBagConstraints
import java.awt.GridBagLayout
import java.awt.Insets
import javax.swing.BorderFactory.createEmptyBorder
import javax.swing.Box
import javax.swing.JComponent
import javax.swing.JLabel
import javax.swing.JPanel
import javax.swing.JScrollPane

fun label(text: String, style: String? = null) = JLabel().apply {
    // Swing would render a name that starts with <html>.
    putClientProperty("html.disable", true)
    putClientProperty("FlatLaf.styleClass", style)
    this.text = text
}

fun row(vararg cells: JComponent): JComponent = Box.createHorizontalBox().apply {
    for (cell in cells) {
        if (componentCount > 0) add(Box.createHorizontalStrut(10))
        add(cell)
    }
}

fun centered(vararg lines: JComponent) = JPanel(GridBagLayout()).apply {
    val place = GridBagConstraints()
    place.gridx = 0
    place.insets = Insets(8, 0, 8, 0)
    for (line in lines) add(line, place)
}

/** Puts [title] and [actions] in a line above [body]. */
fun section(title: JComponent, actions: JComponent, body: JComponent) = JPanel(BorderLayout(0, 16)).apply {
    val header = JPanel(BorderLayout(16, 0))
    header.add(title)
    header.add(actions, BorderLayout.EAST)
    add(header, BorderLayout.NORTH)
    add(body)
}

/** Lays out a scrolling table whose second column takes the remaining width. */
fun table(rows: List<List<JComponent>>): JComponent {
    val grid = JPanel(GridBagLayout())
    val place = GridBagConstraints().apply { fill = GridBagConstraints.HORIZONTAL }
    for ((y, cells) in rows.withIndex()) {
        for ((x, cell) in cells.withIndex()) {
            place.gridy = y
            place.weightx = if (x == 1) 1.0 else 0.0
            place.insets = Insets(0, if (x == 0) 0 else 10, 10, 0)
            grid.add(cell, place)
        }
    }
    val top = JPanel(BorderLayout()).apply { add(grid, BorderLayout.NORTH) }
    return JScrollPane(top).apply { border = createEmptyBorder() }
}

fun JPanel.replace(content: JComponent) {
    removeAll()
    add(content)
    revalidate()
    repaint()
}

inline fun whileDisabled(controls: List<JComponent>, action: () -> Unit) {
    controls.forEach { it.isEnabled = false }
    try {
        action()
    } finally {
        controls.forEach { it.isEnabled = true }
    }
}
