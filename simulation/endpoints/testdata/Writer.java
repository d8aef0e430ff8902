import java.sql.DriverManager;
import java.sql.SQLException;

/** Usage: Writer URL NAME. Commits rows until killed, and prints the outcome of each transaction. */
public class Writer {
    public static void main(String[] args) throws InterruptedException {
        for (int n = 0; ; n++) {
            try (var conn = DriverManager.getConnection(args[0]);
                    var insert = conn.prepareStatement("INSERT INTO orders VALUES (?, ?)")) {
                conn.setAutoCommit(false);
                for (; ; n++) {
                    insert.setString(1, args[1]);
                    insert.setInt(2, n);
                    insert.executeUpdate();
                    conn.commit();
                    System.out.println("ok " + n);
                    Thread.sleep(20);
                }
            } catch (SQLException error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
                Thread.sleep(70);
            }
        }
    }
}
